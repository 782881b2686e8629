# Encoding and decoding of znode paths and records.
noinst_LIBRARIES += libcodec.a
libcodec_a_SOURCES = \
	%D%/connect.c %D%/connect.h \
	%D%/dump.h \
	%D%/field_rules.h \
	%D%/grammar.c %D%/grammar.h \
	%D%/hash.c %D%/hash.h \
	%D%/input.c %D%/input.h \
	%D%/json.c %D%/json.h \
	%D%/json_defaults.c %D%/json_defaults.h \
	%D%/json_dump.c \
	%D%/json_fields.h \
	%D%/json_given_up.c %D%/json_given_up.h \
	%D%/json_hook.c \
	%D%/json_hook_settings.c \
	%D%/json_job.c \
	%D%/json_left.c \
	%D%/json_numbers.c %D%/json_numbers.h \
	%D%/json_old_defaults.c \
	%D%/json_placing.c \
	%D%/json_policy.c \
	%D%/json_queue.c \
	%D%/json_read.c \
	%D%/json_receive.c \
	%D%/json_report.c \
	%D%/json_result.c \
	%D%/json_schedule.c \
	%D%/json_stage.c \
	%D%/json_table.c \
	%D%/json_task.c \
	%D%/json_write.c \
	%D%/path.c %D%/path.h \
	%D%/placing.c %D%/placing.h \
	%D%/raw.h \
	%D%/shell_text.c %D%/shell_text.h \
	%D%/signal.c %D%/signal.h \
	%D%/signature.c %D%/signature.h \
	%D%/signature_field.c \
	%D%/store.h \
	%D%/task_fields.h \
	%D%/template.c %D%/template.h \
	%D%/time.c %D%/time.h \
	%D%/wire.c %D%/wire.h \
	%D%/zone_file.c %D%/zone_file.h

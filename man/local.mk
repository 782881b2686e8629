# Manual pages, in mdoc(7) format.
dist_man_MANS = \
	%D%/zkq-admin.1 \
	%D%/zkq-audit.1 \
	%D%/zkq-bench.1 \
	%D%/zkq-cancel.1 \
	%D%/zkq-cron.1 \
	%D%/zkq-dev.1 \
	%D%/zkq-discard.1 \
	%D%/zkq-dispatcher.8 \
	%D%/zkq-doctor.1 \
	%D%/zkq-explain.1 \
	%D%/zkq-hold.1 \
	%D%/zkq-limit.1 \
	%D%/zkq-logs.1 \
	%D%/zkq-migrate.1 \
	%D%/zkq-notify.1 \
	%D%/zkq-ping.1 \
	%D%/zkq-queue.1 \
	%D%/zkq-release.1 \
	%D%/zkq-results.1 \
	%D%/zkq-retry.1 \
	%D%/zkq-run.1 \
	%D%/zkq-show.1 \
	%D%/zkq-simulate.1 \
	%D%/zkq-status.1 \
	%D%/zkq-submit.1 \
	%D%/zkq-task.5 \
	%D%/zkq-update.1 \
	%D%/zkq-wait.1 \
	%D%/zkq-worker.1 \
	%D%/zkq-worker.8 \
	%D%/zkq-api.7 \
	%D%/zkq-znodes.7 \
	%D%/zkq.1 \
	%D%/zkq.3 \
	%D%/zkq.7 \
	%D%/zkq.conf.5

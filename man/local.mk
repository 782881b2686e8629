# The reference pages are written in mdoc(7).
REFERENCE_PAGES = \
	%D%/zkq-admin.1 \
	%D%/zkq-cancel.1 \
	%D%/zkq-cron.1 \
	%D%/zkq-dev.1 \
	%D%/zkq-dispatcher.8 \
	%D%/zkq-doctor.1 \
	%D%/zkq-limit.1 \
	%D%/zkq-logs.1 \
	%D%/zkq-notify.1 \
	%D%/zkq-prune.1 \
	%D%/zkq-queue.1 \
	%D%/zkq-results.1 \
	%D%/zkq-retry.1 \
	%D%/zkq-run.1 \
	%D%/zkq-show.1 \
	%D%/zkq-status.1 \
	%D%/zkq-store.8 \
	%D%/zkq-submit.1 \
	%D%/zkq-task.5 \
	%D%/zkq-token.1 \
	%D%/zkq-update.1 \
	%D%/zkq-usage.1 \
	%D%/zkq-wait.1 \
	%D%/zkq-web.1 \
	%D%/zkq-worker.1 \
	%D%/zkq-worker.8 \
	%D%/zkq-yaml.5 \
	%D%/zkq.1 \
	%D%/zkq.3 \
	%D%/zkq.conf.5

# The guides are written in Markdown, in PAGE.md.
GUIDE_PAGES = \
	%D%/zkq-console.7 \
	%D%/zkq-cookbook.7 \
	%D%/zkq-ensemble.7 \
	%D%/zkq-failures.7 \
	%D%/zkq-files.7 \
	%D%/zkq-glossary.7 \
	%D%/zkq-guarantees.7 \
	%D%/zkq-history.7 \
	%D%/zkq-hooks.7 \
	%D%/zkq-http.7 \
	%D%/zkq-install.7 \
	%D%/zkq-jobs.7 \
	%D%/zkq-known-problems.7 \
	%D%/zkq-kubernetes.7 \
	%D%/zkq-limits.7 \
	%D%/zkq-pipelines.7 \
	%D%/zkq-python.7 \
	%D%/zkq-runbooks.7 \
	%D%/zkq-schedules.7 \
	%D%/zkq-security.7 \
	%D%/zkq-sharing.7 \
	%D%/zkq-tutorial.7 \
	%D%/zkq-users.7 \
	%D%/zkq-workflows.7 \
	%D%/zkq-znodes.7 \
	%D%/zkq.7

# The tarball includes the converted guides, so that a build from it does not need cmark-gfm.
dist_man_MANS = $(GUIDE_PAGES) $(REFERENCE_PAGES)
$(GUIDE_PAGES): %D%/render-guide $(GUIDE_PAGES:.7=.7.md)
	$(AM_V_GEN)$(MKDIR_P) $(@D) && $(PYTHON3) '$(srcdir)/%D%/render-guide' '$(CMARK_GFM)' \
	    '$(srcdir)/%D%/$(@F).md' > $@.tmp && mv $@.tmp $@
MAINTAINERCLEANFILES = $(GUIDE_PAGES)
EXTRA_DIST += %D%/README.md %D%/render-guide $(GUIDE_PAGES:.7=.7.md)

nodist_man_MANS = %D%/zkq-api.7 %D%/zkq-metrics.7
%D%/zkq-api.7: %D%/api-reference src/lib/api/openapi.json %D%/zkq-api.7.in
	$(AM_V_GEN)$(MKDIR_P) $(@D) && $(PYTHON3) '$(srcdir)/%D%/api-reference' '$(srcdir)/src/lib/api/openapi.json' \
	    '$(srcdir)/%D%/zkq-api.7.in' > $@.tmp && mv $@.tmp $@
%D%/zkq-metrics.7: %D%/metric-reference src/daemon/metrics.c %D%/zkq-metrics.7.in
	$(AM_V_GEN)$(MKDIR_P) $(@D) && $(PYTHON3) '$(srcdir)/%D%/metric-reference' '$(srcdir)/src/daemon/metrics.c' \
	    '$(srcdir)/%D%/zkq-metrics.7.in' > $@.tmp && mv $@.tmp $@
CLEANFILES += $(nodist_man_MANS) %D%/*.tmp
EXTRA_DIST += %D%/api-reference %D%/field-reference %D%/metric-reference %D%/zkq-api.7.in %D%/zkq-metrics.7.in

# "make html" writes the manual as a web site to man/html. No other target needs MkDocs.
html-local: $(nodist_man_MANS)
	$(AM_V_GEN)$(PYTHON3) '$(srcdir)/%D%/render-site' %D% %D%/html
clean-local:
	rm -rf %D%/html
EXTRA_DIST += \
	%D%/images/console-job.png \
	%D%/images/console-overview.png \
	%D%/images/console-schedules.png \
	%D%/images/console-start.png \
	%D%/images/console-task.png \
	%D%/images/console-workers.png \
	%D%/render-site \
	%D%/site.css \
	%D%/site.html

# Updates the source tree after a change of src/codec/task_fields.h. tests/lint/run fails until then.
.PHONY: field-reference
field-reference:
	$(PYTHON3) '$(srcdir)/%D%/field-reference' '$(srcdir)'

# A page that describes several commands lists them in its section NAME, and is installed under each of these names.
MAN_OTHER_NAMES = sed -n '/^\.Sh NAME/,/^\.Nd/s/^\.Nm \([^ ]*\).*/\1/p' '$(srcdir)'/$$page | sed 1d
.PHONY: install-man-links uninstall-man-links
install-man-links:
	for page in $(REFERENCE_PAGES); do for name in $$($(MAN_OTHER_NAMES)); do \
	    link='$(DESTDIR)$(mandir)'/man$${page##*.}/$$name.$${page##*.}; \
	    rm -f "$$link" && $(LN_S) $${page##*/} "$$link" || exit 1; \
	done; done
uninstall-man-links:
	for page in $(REFERENCE_PAGES); do for name in $$($(MAN_OTHER_NAMES)); do \
	    rm -f '$(DESTDIR)$(mandir)'/man$${page##*.}/$$name.$${page##*.}; \
	done; done

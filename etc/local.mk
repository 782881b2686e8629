# Configuration, systemd units, shell completion, monitoring, adapters for workflow tools, and packaging.
EXTRA_DIST += \
	%D%/demo \
	%D%/package \
	%D%/packaging \
	%D%/quickstart \
	%D%/systemd/zkq-dispatcher.service.in \
	%D%/systemd/zkq-runner.service.in \
	%D%/systemd/zkq-shutdown.service.in \
	%D%/systemd/zkq-store.service.in \
	%D%/systemd/zkq-tunnel.service.in \
	%D%/systemd/zkq-web-stopped.service.in \
	%D%/systemd/zkq-web.service.in \
	%D%/systemd/zkq-web.socket.in \
	%D%/systemd/zkq-worker.service.in \
	%D%/systemd/zkq.sysusers \
	%D%/systemd/zkq.tmpfiles

dist_doc_DATA += %D%/monitoring/zkq-alerts.yml %D%/monitoring/zkq-dashboard.json %D%/monitoring/zkq-prometheus.yml
dist_pkgdata_SCRIPTS = %D%/containers/run-apptainer %D%/containers/run-podman %D%/zkq-tunnel %D%/zkq-web-socket
snakemakedir = $(pkgdatadir)/snakemake
dist_snakemake_DATA = \
	%D%/workflows/snakemake/config.v8+.yaml \
	%D%/workflows/snakemake/config.yaml \
	%D%/workflows/snakemake/zkq-snakemake-job
dist_snakemake_SCRIPTS = \
	%D%/workflows/snakemake/zkq-snakemake-cancel \
	%D%/workflows/snakemake/zkq-snakemake-sidecar \
	%D%/workflows/snakemake/zkq-snakemake-status \
	%D%/workflows/snakemake/zkq-snakemake-submit
exampledir = $(docdir)/examples
dist_example_DATA = \
	%D%/examples/zkq-from-sbatch \
	%D%/examples/zkq-restart-regionserver \
	%D%/examples/zkq-scaler \
	%D%/zkq.conf
logrotatedir = $(exampledir)/logrotate
dist_logrotate_DATA = %D%/logrotate/zkq-web

rundropindir = $(systemdsystemunitdir)/run-.scope.d
dist_rundropin_DATA = %D%/systemd/run-.scope.d/zkq.conf
scopedropindir = $(systemdsystemunitdir)/scope.d
dist_scopedropin_DATA = %D%/systemd/scope.d/zkq.conf
sessiondropindir = $(systemdsystemunitdir)/session-.scope.d
dist_sessiondropin_DATA = %D%/systemd/session-.scope.d/zkq.conf

# The units contain installation directories, which are known only when make runs.
systemdsystemunit_DATA = \
	%D%/systemd/zkq-dispatcher.service \
	%D%/systemd/zkq-runner.service \
	%D%/systemd/zkq-shutdown.service \
	%D%/systemd/zkq-store.service \
	%D%/systemd/zkq-tunnel.service \
	%D%/systemd/zkq-web-stopped.service \
	%D%/systemd/zkq-web.service \
	%D%/systemd/zkq-web.socket \
	%D%/systemd/zkq-worker.service
CLEANFILES += $(systemdsystemunit_DATA)
$(systemdsystemunit_DATA): Makefile
	$(AM_V_GEN)$(MKDIR_P) %D%/systemd && \
	    sed -e 's|@bindir[@]|$(bindir)|; s|@sbindir[@]|$(sbindir)|; s|@sysconfdir[@]|$(sysconfdir)|' \
	    -e 's|@pkgdatadir[@]|$(pkgdatadir)|' \
	    '$(srcdir)/$@.in' > $@.tmp && mv $@.tmp $@
%D%/systemd/zkq-dispatcher.service: $(srcdir)/%D%/systemd/zkq-dispatcher.service.in
%D%/systemd/zkq-runner.service: $(srcdir)/%D%/systemd/zkq-runner.service.in
%D%/systemd/zkq-shutdown.service: $(srcdir)/%D%/systemd/zkq-shutdown.service.in
%D%/systemd/zkq-store.service: $(srcdir)/%D%/systemd/zkq-store.service.in
%D%/systemd/zkq-tunnel.service: $(srcdir)/%D%/systemd/zkq-tunnel.service.in
%D%/systemd/zkq-web-stopped.service: $(srcdir)/%D%/systemd/zkq-web-stopped.service.in
%D%/systemd/zkq-web.service: $(srcdir)/%D%/systemd/zkq-web.service.in
%D%/systemd/zkq-web.socket: $(srcdir)/%D%/systemd/zkq-web.socket.in
%D%/systemd/zkq-worker.service: $(srcdir)/%D%/systemd/zkq-worker.service.in

bashcompletiondir = $(datadir)/bash-completion/completions
dist_bashcompletion_DATA = %D%/completion/zkq.bash
zshcompletiondir = $(datadir)/zsh/site-functions
dist_zshcompletion_DATA = %D%/completion/_zkq

# bash-completion loads the file that has the name of the command.
install-data-hook: install-man-links
	cd '$(DESTDIR)$(bashcompletiondir)' && for c in submit web dispatcher store worker; do \
	    rm -f zkq-$$c && ln -s zkq.bash zkq-$$c || exit 1; \
	done

# An existing or edited zkq.conf is neither overwritten nor removed.
install-data-local:
	$(MKDIR_P) '$(DESTDIR)$(sysusersdir)'
	$(INSTALL_DATA) '$(srcdir)/%D%/systemd/zkq.sysusers' '$(DESTDIR)$(sysusersdir)/zkq.conf'
	$(MKDIR_P) '$(DESTDIR)$(tmpfilesdir)'
	$(INSTALL_DATA) '$(srcdir)/%D%/systemd/zkq.tmpfiles' '$(DESTDIR)$(tmpfilesdir)/zkq.conf'
	$(MKDIR_P) '$(DESTDIR)$(sysconfdir)/zkq'
	test -e '$(DESTDIR)$(sysconfdir)/zkq/zkq.conf' || \
	    $(INSTALL_DATA) '$(srcdir)/%D%/packaging/debian/zkq.conf' '$(DESTDIR)$(sysconfdir)/zkq/zkq.conf'
uninstall-local: uninstall-man-links
	rm -f '$(DESTDIR)$(sysusersdir)/zkq.conf' '$(DESTDIR)$(tmpfilesdir)/zkq.conf'
	for c in submit web dispatcher store worker; do rm -f '$(DESTDIR)$(bashcompletiondir)'/zkq-$$c; done
	if cmp -s '$(srcdir)/%D%/packaging/debian/zkq.conf' '$(DESTDIR)$(sysconfdir)/zkq/zkq.conf'; then \
	    rm -f '$(DESTDIR)$(sysconfdir)/zkq/zkq.conf'; \
	fi

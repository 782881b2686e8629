# The Python package; see README. Nothing is compiled.
zkqpythondir = $(pythondir)/zkq
dist_zkqpython_DATA = \
	%D%/zkq/__init__.py \
	%D%/zkq/_archive.py \
	%D%/zkq/_async.py \
	%D%/zkq/_batch.py \
	%D%/zkq/_client.py \
	%D%/zkq/_dask_scheduler.py \
	%D%/zkq/_dask_worker.py \
	%D%/zkq/_defaults.py \
	%D%/zkq/_definition.py \
	%D%/zkq/_delivery.py \
	%D%/zkq/_dev.py \
	%D%/zkq/_download.py \
	%D%/zkq/_environment.py \
	%D%/zkq/_errors.py \
	%D%/zkq/_executor.py \
	%D%/zkq/_future.py \
	%D%/zkq/_http.py \
	%D%/zkq/_imports.py \
	%D%/zkq/_library.py \
	%D%/zkq/_manifest.py \
	%D%/zkq/_modules.py \
	%D%/zkq/_options.py \
	%D%/zkq/_outage.py \
	%D%/zkq/_patterns.py \
	%D%/zkq/_payload.py \
	%D%/zkq/_plan.py \
	%D%/zkq/_proxy.py \
	%D%/zkq/_registry.py \
	%D%/zkq/_runner.py \
	%D%/zkq/_schedule.py \
	%D%/zkq/_script.py \
	%D%/zkq/_stages.py \
	%D%/zkq/_state.py \
	%D%/zkq/_streams.py \
	%D%/zkq/_task.py \
	%D%/zkq/_tracker.py \
	%D%/zkq/_transfer.py \
	%D%/zkq/_transport.py \
	%D%/zkq/_upload.py \
	%D%/zkq/_zone.py \
	%D%/zkq/airflow.py \
	%D%/zkq/dask.py \
	%D%/zkq/py.typed \
	%D%/zkq/pytest_plugin.py

# pytest finds the fixtures through the metadata of the package.
zkqmetadatadir = $(pythondir)/zkq.dist-info
zkqmetadata_DATA = python/zkq.dist-info/METADATA python/zkq.dist-info/entry_points.txt
CLEANFILES += $(zkqmetadata_DATA) python/zkq

# The directory "python" of the build tree makes the package importable without installation; zkq dev uses it.
python/zkq.dist-info/METADATA: Makefile
	$(AM_V_GEN)$(MKDIR_P) $(@D) && rm -f python/zkq && $(LN_S) '$(abs_srcdir)/%D%/zkq' python/zkq && \
	    printf 'Metadata-Version: 2.1\nName: zkq\nVersion: %s\n' '$(PACKAGE_VERSION)' > $@
python/zkq.dist-info/entry_points.txt: Makefile
	$(AM_V_GEN)$(MKDIR_P) $(@D) && printf '[pytest11]\nzkq = zkq.pytest_plugin\n' > $@

EXTRA_DIST += \
	%D%/README \
	%D%/pyproject.toml \
	%D%/tests

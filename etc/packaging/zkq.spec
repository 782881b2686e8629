# SPDX-License-Identifier: Apache-2.0
# Packages the files of the binary archive. build-archive defines zkq_version and zkq_tree.
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w6.gzdio
%global _binary_filedigest_algorithm 8

Name: zkq
Version: %{zkq_version}
Release: 1
Summary: Job dispatcher on ZooKeeper
License: Apache-2.0, and for bundled libraries those in /opt/zkq/share/doc/zkq/licenses
# The bundled libraries are private, so they are neither provided nor required.
AutoReqProv: no
Requires: libc.so.6(GLIBC_2.28)(64bit), libarchive.so.13()(64bit), tzdata
Requires(post): systemd >= 239, grep

%description
zkq runs batch jobs, pipelines and schedules on many machines. This package
contains the client, the daemons, the web console and the Python package.

%install
DESTDIR=%{buildroot} %{zkq_tree}/install
cd %{buildroot}
# rpmbuild warns about absolute links.
for link in $(find usr -type l); do
	ln -sfn "$(realpath -s --relative-to="$(dirname $link)" ".$(readlink $link)")" $link
done
find usr ! -type d -printf '/%%p\n' > %{_builddir}/files

%post
/opt/zkq/install --activate

%preun
if [ "$1" = 0 ]; then
	/opt/zkq/install --deactivate
	rm -rf /opt/zkq/lib/python/zkq/__pycache__
fi

%postun
[ ! -d /run/systemd/system ] || systemctl daemon-reload

%files -f files
/opt/zkq
%dir /etc/zkq
%dir /usr/lib/systemd/system/run-.scope.d
%dir /usr/lib/systemd/system/scope.d
%dir /usr/lib/systemd/system/session-.scope.d
%config(noreplace) /etc/logrotate.d/zkq-web
%config(noreplace) /etc/zkq/zkq.conf

# An RPM of what Debian's packages hold, for systems that have the same libraries: deploy/package.sh calls rpmbuild.
Name: posthorn
Version: %{posthorn_version}
Release: 1
Summary: Durable message broker for AMQP, Kafka, MQTT, STOMP and ZeroMQ
License: BSD-3-Clause AND LGPL-3.0-only WITH LGPL-3.0-linking-exception
%global debug_package %{nil}
%global __os_install_post %{nil}

Requires: ca-certificates, tzdata
%description
RabbitMQ's clients speak to it as they are: a publish that was confirmed is on disk, and comes back after a crash.

%package libs
Summary: Actors with durable mailboxes and supervisors
Requires: ca-certificates, tzdata
%description libs
The C++ library that the message broker Posthorn is built of.

%package devel
Summary: Actors with durable mailboxes and supervisors (development files)
Requires: %{name}-libs = %{version}
%description devel
What a program in C++20 is built with that has Posthorn's actors.

%install
for part in posthorn libposthorn0 libposthorn-dev; do cp -a %{packed}/$part/. %{buildroot}/; done
for name in posthorn posthorn-libs; do install -D -m 644 %{packed}/copyright %{buildroot}/usr/share/licenses/$name/copyright; done
rm -rf %{buildroot}/DEBIAN %{buildroot}/usr/share/doc
# Debian 12 has units in /lib.
if [ -d %{buildroot}/lib ]; then cp -a %{buildroot}/lib/. %{buildroot}/usr/lib/; rm -r %{buildroot}/lib; fi

%pre
getent passwd posthorn >/dev/null || useradd --system --user-group --home-dir /var/lib/posthorn --shell /sbin/nologin posthorn

%post
if [ -d /run/systemd/system ]; then systemctl daemon-reload; [ "$1" != 1 ] || systemctl enable --now posthorn; fi

%preun
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then systemctl disable --now posthorn; fi

%postun
if [ "$1" != 0 ] && [ -d /run/systemd/system ]; then systemctl try-restart posthorn; fi

%files
%license /usr/share/licenses/posthorn
%config(noreplace) /etc/posthorn/posthorn.toml
/usr/bin/*
/usr/lib/posthorn
/usr/lib/systemd/system/posthorn.service
/usr/share/bash-completion/completions/*
/usr/share/fish/vendor_completions.d/*
/usr/share/man/man*/*
/usr/share/posthorn
/usr/share/zsh/vendor-completions/*

%files libs
%license /usr/share/licenses/posthorn-libs
/usr/lib/*/libposthorn.so.*

%files devel
/usr/include/posthorn
/usr/lib/*/cmake/posthorn
/usr/lib/*/libposthorn.so
/usr/lib/*/pkgconfig/posthorn.pc

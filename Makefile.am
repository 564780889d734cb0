# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

ACLOCAL_AMFLAGS = -I m4
SUBDIRS = lib plugin examples tests

EXTRA_DIST = NEWS README.md HACKING.md LICENSE .clang-format .clang-tidy .flake8 .editorconfig .ci/run \
	docs/backup.md \
	docs/kubernetes.md \
	docs/choosing.md \
	docs/clients.md \
	docs/cluster-managers.md \
	docs/design.md \
	docs/dmio-control.pod \
	docs/dmio.pod \
	docs/failover.md \
	docs/guests.md \
	docs/limits.md \
	docs/operating.md \
	docs/performance.md \
	docs/troubleshooting.md

man_MANS = docs/dmio-control.7 docs/dmio.7
CLEANFILES = $(man_MANS)

$(man_MANS): $(top_srcdir)/configure.ac
SUFFIXES = .pod .7
.pod.7:
	$(AM_V_GEN)$(MKDIR_P) $(@D) && $(POD2MAN) --utf8 --section=7 --center="dmio" \
	  --release="dmio $(PACKAGE_VERSION)" --name=$(*F) \
	  --errors=die $< > $@.tmp && mv $@.tmp $@

# nbdkit's own plugin directory is outside of the prefix.
AM_DISTCHECK_CONFIGURE_FLAGS = --with-plugindir='$${libdir}/nbdkit/plugins'

# Debian packages of what 'make dist' has, in the directory deb.  Needs build-essential and debhelper.
# configure has checked the other dependencies, and dpkg does not know a compiler that is no package.
deb: dist
	rm -rf deb
	mkdir deb
	tar -C deb -xf "$(distdir).tar.gz"
	cp -r "deb/$(distdir)/examples/packaging/debian" "deb/$(distdir)"
	cd "deb/$(distdir)" && dpkg-checkbuilddeps -d debhelper && \
	  dpkg-buildpackage --build=binary --no-sign --no-check-builddeps
	rm -r "deb/$(distdir)"
clean-local:
	rm -rf deb
.PHONY: deb

# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash

# Lists the Debian packages that are needed, and installs those that are missing.
# Sourced by quickstart.sh and tests/run.sh.

# Needed to build.
# shellcheck disable=SC2034
packages_build=(autoconf automake gcc libc6-dev libglib2.0-dev
                libjson-glib-dev libjsonrpc-glib-1.0-dev libmicrohttpd-dev libnbd-dev
                libudev-dev liburing-dev libxxhash-dev libtool make nbdkit
                nbdkit-plugin-dev perl pkg-config)

# Also needed by quickstart.sh.
# shellcheck disable=SC2034
packages_clients=(libnbd-bin qemu-utils)

# Also needed to run the tests.
# shellcheck disable=SC2034
packages_tests=(build-essential curl debhelper debootstrap e2fsprogs fio fuse3 git gnutls-bin iproute2 jq
                libvirt-clients libxml2-utils lintian mount nbd-client prometheus python3 python3-libnbd strace
                systemd valgrind)

# Also needed for tests in virtual machines and on another release of Debian.
# shellcheck disable=SC2034
packages_machines=(busybox-static cpio guestfish kmod
                   linux-image-cloud-amd64 qemu-system-x86)

# install_packages PACKAGE...: install those that are missing, as root or with sudo.
install_packages ()
{
  local package missing=() sudo=()

  for package; do
    dpkg-query -W -f '${db:Status-Status}\n' "$package" 2>/dev/null |
      grep -qx installed || missing+=("$package")
  done
  [ ${#missing[@]} -gt 0 ] || return 0

  if [ "$(id -u)" -ne 0 ]; then
    if ! type -p sudo >/dev/null; then
      echo "error: these packages are missing; as root, run:" >&2
      echo "  apt-get install ${missing[*]}" >&2
      return 1
    fi
    sudo=(sudo)
  fi
  echo "Installing ${missing[*]} ..."
  "${sudo[@]}" apt-get update -q=2
  "${sudo[@]}" env DEBIAN_FRONTEND=noninteractive \
    apt-get install -q=2 -y --no-install-recommends "${missing[@]}" \
    >/dev/null
}

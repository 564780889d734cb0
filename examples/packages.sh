# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash

# Lists the Debian packages that are needed, and installs those that are missing.
# Sourced by quickstart.sh, tests/run.sh and tests/fuzz/fuzz.sh.

# Needed to build.
# shellcheck disable=SC2034
packages_build=(autoconf automake gcc libblkid-dev libc6-dev libfuse3-dev libglib2.0-dev
                libjson-glib-dev libmicrohttpd-dev libnbd-dev
                libudev-dev liburing-dev libxxhash-dev libtool make nbdkit
                nbdkit-plugin-dev perl pkg-config zlib1g-dev)

# dmio needs GCC 16, which Debian 12 and 13 do not have.  Without it, configure takes their clang.
packages_sanitizers=() lacks_gcc_16=
if ! [[ $(gcc -dumpversion 2>/dev/null) =~ ^(1[6-9]|[2-9][0-9]) ]] && ! type -p gcc-16 >/dev/null; then
  # shellcheck disable=SC2034
  lacks_gcc_16=yes
  packages_build+=(clang-19)
  packages_sanitizers=(libclang-rt-19-dev)
fi

# Also needed to build dmio-csi.
packages_csi=(libnghttp2-dev libprotobuf-c-dev protobuf-c-compiler)

# Also needed by quickstart.sh.
# shellcheck disable=SC2034
packages_clients=(libnbd-bin qemu-utils)

# Also needed by the short run of the tests.  None of them is a kernel or leaves a service running:
# that of nbd-server ends at once, as it has no exports.
# shellcheck disable=SC2034
packages_tests=(bsdutils e2fsprogs fdisk fuse3 git gnutls-bin iproute2 jq libxml2-utils mount
                nbd-server python3 python3-libnbd python3-prometheus-client qemu-system-common socat
                fuse2fs strace util-linux xz-utils "${packages_sanitizers[@]}"
                "${packages_csi[@]}" protobuf-compiler python3-grpcio python3-protobuf xfsprogs)

# For tests/lint.
# shellcheck disable=SC2034
packages_lint=(clang-format-19 clang-tidy-19 flake8 git shellcheck "${packages_csi[@]}")

# For tests/fuzz/fuzz.sh.
# shellcheck disable=SC2034
packages_fuzz=(clang-19 git libclang-rt-19-dev llvm-19)

# Also needed by the long run.  It builds earlier releases, which use jsonrpc-glib.
# shellcheck disable=SC2034
packages_long=(build-essential curl debhelper debootstrap fio gdb libvirt-clients lintian nbd-client
               faketime prometheus systemd tzdata valgrind btrfs-progs libjsonrpc-glib-1.0-dev
               cryptsetup-bin udev)

# Also needed by the tests of the long run that have a virtual machine.
# shellcheck disable=SC2034
packages_machines=(busybox-static cpio dmsetup guestfish kmod libvirt-daemon
                   libvirt-daemon-driver-qemu linux-image-cloud-amd64 qemu-system-x86)

# Also needed by the test of the long run that has a cluster.
# shellcheck disable=SC2034
packages_cluster=(corosync pacemaker pacemaker-cli-utils pcs resource-agents)

# missing_packages PACKAGE...: print those that are not installed.
missing_packages ()
{
  local package

  for package; do
    dpkg-query -W -f '${db:Status-Status}\n' "$package" 2>/dev/null |
      grep -qx installed || echo "$package"
  done | sort -u
}

# install_packages PACKAGE...: install those that are missing, as root or with sudo.
install_packages ()
{
  local missing sudo=()

  mapfile -t missing < <(missing_packages "$@")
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

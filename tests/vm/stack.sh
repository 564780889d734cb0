# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154
#
# A server that lives on attached mirrors (D2): the part of test-packages.sh that upgrades the packages under load, and
# then reboots.  What happens there is in stack-guest.sh.

# build_old_packages COMMIT DIRECTORY
build_old_packages ()
{
  mkdir old-source "$2"
  git -C "${DMIO_GIT:-$srcdir/..}" archive "$1" | tar -x -C old-source
  cp -r old-source/examples/packaging/debian old-source
  bounded env -C old-source -u MAKEFLAGS -u MAKELEVEL -u MFLAGS DEB_BUILD_OPTIONS='noopt parallel=2 noautodbgsym' \
          dpkg-buildpackage --build=binary --no-sign > old-deb.log 2>&1
  mv {nbdkit-plugin-dmio,dmioctl}_*.deb "$2"
  rm -r old-source
}

run_stack ()
{
  # shellcheck disable=SC2034
  local round memory=384 cores=1 patience=1800

  cp --sparse=always fresh.img disk.img
  rm -f ./*.disk
  make_regions 2200M one.disk two.disk
  make_regions 256M three.disk four.disk
  boot stack_upgrade one two three four
  for round in $(seq "${DMIO_REBOOTS:-10}"); do
    more_parameters="dmio.round=$round"
    [ $(( round % 2 )) -eq 1 ] || more_parameters+=" modprobe.blacklist=nbd"
    boot stack_reboot one two three four
  done
  more_parameters='' boot stack_kernel four three two one
}

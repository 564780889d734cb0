# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154
#
# PostgreSQL on an attached mirror, under the kernel of Debian 13: a part of test-packages.sh.  What
# happens there is in database-guest.sh.  DMIO_SECONDS is how long pgbench runs.

run_database ()
{
  # shellcheck disable=SC2034
  local memory=1024 cores=1 patience=2400 more_parameters="dmio.seconds=${DMIO_SECONDS:-600}"

  cp --sparse=always fresh.img disk.img
  rm -f ./*.disk
  make_regions 800M one.disk two.disk
  power_on database one two
  wait_vm success
  patience=600 end_vm
  grep '^DATABASE: ' guest.log
  boot after_database one two
}

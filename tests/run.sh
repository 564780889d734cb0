#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

# Installs what is missing, builds and tests.  tests/README.md says what each run has.
#
# This script reads the arguments and installs the packages; runner/main.py does the rest.

set -euo pipefail
cd "$(dirname "$0")/.."
. examples/packages.sh

usage ()
{
  cat <<EOF
usage: tests/run.sh                     the short run: at most 15 minutes on two cores
       tests/run.sh long                the gate, with the short run: one to two hours
       tests/run.sh release [STAGE...]  all the rest, in stages of under an hour each
       tests/run.sh NAME...             only these tests, such as test-log or test-crash.sh
       tests/run.sh lint                only the linters
       tests/run.sh search [MINUTES] [OPTION...]
                                        search for failing histories in the simulator
       tests/run.sh ci                  the short run from nothing; a skip is a failure
       tests/run.sh without-vm [STAGE]  what the release run does on the other Debian
EOF
}

# test_named NAME: as make calls it, in its directory.
test_named ()
{
  local found name=${1##*tests/}
  found=$(cd tests && find . -path "*/${name%.sh}.sh" -o -path "*/${name%.c}.c")
  if [[ $found == *$'\n'* ]]; then
    echo "run.sh: '$1' can be several tests; name one of these: $(echo "$found" | cut -c3- | xargs)" >&2
    return 2
  elif [[ $found != ./*/test-* ]]; then
    echo "run.sh: there is no test '$1'; 'ls tests/*/test-*' shows all" >&2
    usage >&2
    return 2
  fi
  found=${found#./}
  echo "${found%.c}"
}

# Tells what is about to be installed, as that is more than programs.
warn_of_packages ()
{
  local missing

  missing=$(missing_packages "${packages[@]}")
  [ -n "$missing" ] || return 0
  cat <<EOF
This run installs these packages:
$(fmt -w 90 <<<"$missing" | sed 's/^/  /')
A kernel goes into /boot, and the packages of Prometheus, Corosync, Pacemaker and pcs start services.
EOF
  [ ! -t 0 ] || read -r -p "Press Enter to go on, or Ctrl-C to stop. "
}

packages=("${packages_build[@]}" git python3)
short=("${packages_clients[@]}" "${packages_tests[@]}" "${packages_lint[@]}")
arguments=("${@:-short}")
case $#:${1-} in
  0: | 1:ci) packages+=("${short[@]}") ;;
  1:long | *:release)
    if [ -n "${lacks_gcc_16:-}" ]; then
      echo "run.sh: '$1' needs the sanitizers of GCC 16; put that gcc on PATH, or use the short run" >&2
      exit 2
    fi
    packages+=("${short[@]}" "${packages_long[@]}" "${packages_machines[@]}" "${packages_cluster[@]}")
    warn_of_packages ;;
  *:without-vm) packages+=("${short[@]}" "${packages_long[@]}") ;;
  1:lint) packages+=("${packages_lint[@]}") ;;
  *:search) ;;
  *:-h | *:--help | *:help) usage; exit ;;
  *:ci | *:long | *:lint) echo "run.sh: '$1' takes no arguments" >&2; usage >&2; exit 2 ;;
  *) arguments=(named) packages+=("${short[@]}")
    for name; do
      name=$(test_named "$name")
      arguments+=("$name")
    done ;;
esac
# Each run configures the builds that later ones use, and configure looks for what dmio-csi needs.
install_packages "${packages[@]}" "${packages_csi[@]}"

exec /usr/bin/python3 -B tests/runner/main.py "${arguments[@]}"

# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154  # the variables of functions.sh and leg-servers.sh
#
# Machines with 'nbdkit dmio-leg dir=' on Unix sockets, and hosts that serve their volumes.  Sourced
# after named.sh and leg-servers.sh.

# on HOST: dmioctl runs there from now on.  All have one key.
on ()
{
  DMIO_ROOT=$tmp/$1
  make_root
  mkdir -p "$DMIO_ROOT/etc/dmio"
  cp key.psk "$DMIO_ROOT/etc/dmio"
}

# at MACHINE: its address.
at ()
{
  echo "nbds+unix:///?socket=$tmp/$1.sock"
}

# boot MACHINE [PARAMETER...]
boot ()
{
  mkdir -p "$1"
  launch_named "$1" -U "$tmp/$1.sock" --tls=require "--tls-psk=$tmp/key.psk" "$leg_plugin" \
               "dir=$1" "${@:2}"
  await_named "$1" || die "the leg server $1 did not start"
}

# swap MACHINE MACHINE: each gets the address of the other.  Both are down.
swap ()
{
  mv "$1" was
  mv "$2" "$1"
  mv was "$2"
}

# mark_move NAME MACHINE OTHER...: the logs of the stopped volume on these machines say that the vote of
# MACHINE is moving to the voter that was added last.  A signal would seldom strike in that moment.
mark_move ()
{
  local machine logs=()
  for machine in "${@:2}"; do
    logs+=("$machine/$1/log.img")
  done
  bounded python3 - "${logs[@]}" <<'END'
import hashlib, sys
with open(sys.argv[1], "rb") as log:
    leaving = log.read(3 * 4096)[2 * 4096 + 40]
for path in sys.argv[1:]:
    with open(path, "r+b") as log:
        for at in range(0, 68 << 20, 4096):
            log.seek(at)
            block = bytearray(log.read(4064))
            if block[:8] == b"DMIO LOG" and block[12] == 1:
                block[4051] = 2 + leaving
                log.seek(at)
                log.write(block + hashlib.sha256(block).digest())
END
}

# erase_supers NAME MACHINE: the log of the stopped volume there has its label block and no superblock,
# as if the server had died while it wrote that copy.
erase_supers ()
{
  bounded python3 - "$2/$1/log.img" <<'END'
import sys
with open(sys.argv[1], "r+b") as log:
    for at in range(0, 68 << 20, 4096):
        log.seek(at)
        block = log.read(16)
        if block[:8] == b"DMIO LOG" and block[12] == 1:
            log.seek(at)
            log.write(bytes(4096))
END
}

# ask NAME REQUEST...: see client.py.
ask ()
{
  uri=$(dmioctl uri "$1") client "${@:2}"
}

# has NAME LEGS COPIES: so many are in sync and in use, and there are no others.
has ()
{
  [ "$(status "$1" '[(.legs | map(select(.state == "in sync")), . | length), .log.copies, .log.all]
                    | join(" ")')" = "$2 $2 $3 $3" ]
}

# is_on NAME LEGS MACHINE: it is whole, with a vote there.
is_on ()
{
  has "$1" "$2" 3 && status "$1" '.log.places[].place' | grep "/$3.sock"
}

# listed NAME FILTER VALUE: that filter of jq gives VALUE for the volume in 'dmioctl list'.
listed ()
{
  [ "$(dmioctl list --json --timeout 60 |
         jq -r --arg name "$1" ".[] | select(.name == \$name) | [$2] | join(\" \")")" = "$3" ]
}

# machine_has MACHINE FILTER VALUE: likewise in 'dmioctl machine list'.
machine_has ()
{
  [ "$(dmioctl machine list --json --timeout 60 |
         jq -r --arg at "$(at "$1")" ".[] | select(.address == \$at) | [$2] | join(\" \")")" = "$3" ]
}

# A test that fails shows what the servers of the volumes have said.
# shellcheck disable=SC2016
at_exit 'find "$tmp" -name "*.messages" -exec tail -n 30 {} + > "$tmp/volumes.log"'

dmioctl keygen key.psk

# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154  # the variables of functions.sh
#
# Small file systems that run full (E10).  Sourced first, instead of functions.sh.  They are of the
# kind $DMIO_SPACE_FS, or tmpfs.

if [ -z "${DMIO_OWN_MOUNTS:-}" ]; then
  own_mounts=(unshare --mount)
  [ "$(id -u)" -eq 0 ] || own_mounts+=(--map-root-user)
  "${own_mounts[@]}" true || {
    echo "$0: skipped: this machine allows no mount namespace" >&2
    exit 77
  }
  DMIO_OWN_MOUNTS=yes exec "${own_mounts[@]}" bash "$0"
fi

# shellcheck source=lib/functions.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
requires_python_nbd

# small DIRECTORY MIB [OPTION of mkfs.xfs...]: so much is free there.
small ()
{
  local free
  mkdir "$1"
  case ${DMIO_SPACE_FS:-tmpfs} in
    tmpfs) mount -t tmpfs -o "size=$(( $2 + 1 ))m,nr_inodes=100" dmio-test "$1" ;;
    ext4) truncate -s 96M "$1.fs" && mkfs.ext4 -q -m 0 -b 4096 -N 100 "$1.fs" ;;&
    xfs) truncate -s 300M "$1.fs" && mkfs.xfs -q "${@:3}" "$1.fs" ;;&
    *) mount -o loop "$1.fs" "$1" || skip "$DMIO_SPACE_FS cannot be mounted" ;;
  esac
  at_exit "umount -l $tmp/$1"
  at_exit end_named_servers
  free=$(df --output=avail -k "$1" | tail -n 1)
  fallocate -l "$(( free - $2 * 1024 ))K" "$1/.ballast"
}

# brim DIRECTORY...: not a block is left, nor an inode.
brim ()
{
  local directory
  for directory; do
    bounded "$python" -c '
import contextlib, os, subprocess, sys, tempfile
for size in 1 << 20, 4096, 4096:
    with contextlib.suppress(OSError), open(sys.argv[1] + "/.filler", "ab", 0) as file:
        while True:
            file.write(bytes(size))
    subprocess.run(["sync", "-f", sys.argv[1]], check=False)
with contextlib.suppress(OSError):
    while True:
        os.close(tempfile.mkstemp(prefix=".filler", dir=sys.argv[1])[0])' "$directory"
  done
}

# relieve DIRECTORY...: takes back what brim has done.
relieve ()
{
  find "$@" -maxdepth 1 -name '.filler*' -delete
  sync -f "$@"
}

# load NAME STEP...: see load.py.
load ()
{
  bounded "$python" "$srcdir/space/load.py" "$(dmioctl uri "$1")" "$1.model" "${@:2}"
}

# warns NAME: of a leg.
warns ()
{
  [ "$(status "$1" '.health.problems | any(.cause == "space-low" and .leg != null)')" = true ]
}

# is_healthy NAME.  The smallest XFS is so large that its ballast is worth a warning.
is_healthy ()
{
  local causes
  causes=$(status "$1" '[.health.problems[].cause] | unique | join(" ")')
  [[ $causes = '' || ${DMIO_SPACE_FS:-}$causes = xfsspace-low ]]
}

# count_events NAME EVENT: of legs.
count_events ()
{
  dmioctl -m "$1" events --since 0 --timeout 0 |
    jq -s --arg event "$2" 'map(select(.event == $event and .leg != null)) | length'
}

# A copy of the checksums may still wait for room.
is_mirrored ()
{
  [ "$(status "$1" '.mirrored and .log.copies == .log.all and .integrity.to_fill == 0')" = true ]
}

# is_whole NAME: it holds what it must, on all legs, and with the checksums of that.  No leg had to be mended.
is_whole ()
{
  wait_for is_mirrored "$1"
  load "$1" check
  dmioctl -m "$1" scrub start --wait
  [ "$(status "$1" '.integrity.lost + ([.legs[].wrong] | add)')" -eq 0 ]
}

# has_lost_nothing NAME: since its start.
has_lost_nothing ()
{
  ! dmioctl -m "$1" events --since 0 --timeout 0 | jq -r .event | grep -E '(leg|log-copy)-failed|lost|refused'
}

restart ()
{
  dmioctl stop "$1"
  dmioctl start "$1"
}

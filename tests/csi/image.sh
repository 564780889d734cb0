# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# shellcheck shell=bash disable=SC2154  # the variables of functions.sh
#
# Does the steps of the Containerfile without a container engine or a registry.  A new Debian system stands in for
# each base image.  This needs root, and Debian's archive.

# shellcheck source=lib/release.sh
. "$srcdir/lib/release.sh"
# shellcheck source=lib/source.sh
. "$srcdir/lib/source.sh"

# run_step ROOT DIRECTORY COMMAND
run_step ()
{
  # shellcheck disable=SC2016
  timeout -k 5 1800 unshare --mount --pid --fork --kill-child sh -ec '
    mount --rbind /dev "$0/dev"
    mount -t proc proc "$0/proc"
    exec chroot "$0" env -u TMPDIR -C "$1" PATH=/usr/sbin:/usr/bin HOME=/root LC_ALL=C sh -c "$2"' "$@" < /dev/null
}

# build_image: leaves the last stage in the directory root.
build_image ()
{
  local word rest stage directory from source target

  make_release trixie "$tmp/debian" > debootstrap.log 2>&1
  rm -f debian/var/cache/apt/archives/*.deb
  while read -r word rest; do
    case "$word $rest" in
      'FROM debian:13-slim'*)
        read -r _ _ stage <<< "$rest"
        stage=$tmp/${stage:-root} directory=/
        cp -a debian "$stage" ;;
      'COPY . '*)
        mkdir "$stage${rest#. }"
        (cd "$srcdir/.." && copy_source "$stage${rest#. }") ;;
      'COPY --from='*)
        read -r from source target <<< "${rest#--from=}"
        cp -a "$from$source/." "$stage$target" ;;
      WORKDIR*) directory=$rest ;;
      RUN*) run_step "$stage" "$directory" "$rest" >> image.log 2>&1 ;;
      ENTRYPOINT*) ;; # the chart names each command
      *) die "this test does not know the step '$word $rest'" ;;
    esac
  done <<< "$(sed -E '/^(#|$)/d; :a; /\\$/ { N; s/\\\n//; ba }' "$srcdir/../examples/csi/Containerfile")"
  rm -f root/var/cache/apt/archives/*.deb
}

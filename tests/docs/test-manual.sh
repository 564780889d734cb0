#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The manual is true and safe: the commands of the README and of the pages for choosing, operating,
# backups, troubleshooting and failover work as they stand there and print what the pages show; links
# lead somewhere; and no example serves a volume to the whole network.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
requires python3 python3
requires qemu-io qemu-utils
requires nbddump libnbd-bin
requires ip iproute2
requires unshare util-linux
requires mount mount
case $DMIO_PRELOAD in
  *tsan*) skip "the pages send SIGTERM once, and ThreadSanitizer can lose it" ;;
esac
set -x

top=$srcdir/..
check_pages=(python3 "$srcdir/docs/check-pages.py")
run_page=(python3 "$srcdir/docs/run-page.py")

# fails MESSAGE COMMAND...
fails ()
{
  ! bounded "${@:2}" > failure.text 2>&1 || die "not noticed: $1"
  grep -F "$1" failure.text
}

# The checks notice what they are for.
mkdir bad
cat > bad/README.md <<'PAGE'
[file](nowhere.md) [heading](#nowhere)
# Status
```console
$ false
$ nbdkit -p 10809 \
    dmio a.img b.img
$ kill $(pidof nbdkit)
```
# Output
```console
$ echo one
two
```
PAGE
for finding in 'link: nowhere.md' 'link: #nowhere' 'without -U, -i or TLS' 'chosen by name'; do
  fails "$finding" "${check_pages[@]}" bad
done
fails 'exit status 1' "${run_page[@]}" bad/README.md --section Status --omit nbdkit kill
fails 'other output' "${run_page[@]}" bad/README.md --section Output

bounded "${check_pages[@]}" "$top"
grep -F examples/quickstart.sh "$top/README.md"
grep -F tests/run.sh "$top/README.md"

# As after 'make install': dmioctl is on the path, and nbdkit knows the plugins by name.
mkdir bin
ln -s "$(realpath "${DMIOCTL:-$builddir/../plugin/dmioctl}")" bin/dmioctl
cat > bin/nbdkit <<SCRIPT
#!/usr/bin/env bash
arguments=()
for argument; do
  case \$argument in
    dmio | dmio-leg) argument=$(printf %q "${DMIO_PLUGIN%/*}")/nbdkit-\$argument-plugin.so ;;
  esac
  arguments+=("\$argument")
done
PATH=$(printf %q "$PATH")
exec $(printf '%q ' "${nbdkit[@]}") "\${arguments[@]}"
SCRIPT
chmod +x bin/nbdkit
PATH=$tmp/bin:$PATH

mkdir -p "$tmp/readme/plugin"
cd "$tmp/readme"
ln -s "$tmp/bin/dmioctl" plugin/dmioctl
DMIO_ROOT=$PWD bounded "${run_page[@]}" "$top/README.md" --omit examples/quickstart.sh tests/run.sh
holds b.img 0 1048576 7

mkdir "$tmp/choosing"
cd "$tmp/choosing"
bounded "${run_page[@]}" "$top/docs/choosing.md"
holds b.img 0 1048576 7

mkdir "$tmp/operating"
cd "$tmp/operating"
DMIO_ROOT=$PWD bounded "${run_page[@]}" "$top/docs/operating.md"
same a.img d.img
holds d.img 0 4194304 1
holds d.img 8388608 1048576 2

mkdir "$tmp/backup"
cd "$tmp/backup"
DMIO_ROOT=$PWD TMPDIR=$PWD bounded "${run_page[@]}" "$top/docs/backup.md"
same a.img copy.img

# Split brain: each leg is written without the other.
mkdir "$tmp/troubleshooting"
cd "$tmp/troubleshooting"
make_regions 4M a.img b.img
bounded nbdkit -U - dmio a.img b.img init=clean --run true
bounded nbdkit -U - dmio a.img degraded=yes --run "qemu-io -f raw -c 'write -P 1 0 4k' \"\$uri\""
bounded nbdkit -U - dmio b.img degraded=yes --run "qemu-io -f raw -c 'write -P 2 1M 4k' \"\$uri\""
fails 'split brain' nbdkit -U - dmio a.img b.img --run true
bounded "${run_page[@]}" "$top/docs/troubleshooting.md" --leaves-servers
same a.img b.img
holds b.img 0 4096 1

mkdir "$tmp/failover"
cd "$tmp/failover"
own_network=(unshare -n -m)
is_root || own_network+=(-r)
"${own_network[@]}" true || skip "failover.md only: this machine allows no network namespaces"
bounded "${own_network[@]}" bash "$srcdir/docs/three-hosts.sh" \
  "${run_page[@]}" "$top/docs/failover.md" --leaves-servers --hosts north south west
for host in north south west; do
  cmp -n 4096 north/data $host/var/lib/dmio-leg/vm/leg.img
done

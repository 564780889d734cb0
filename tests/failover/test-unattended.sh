#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Five machines with TLS, in three zones and with disks of different sizes, have twenty volumes with snapshots.  A
# quarter is stopped, and a quarter has clients.  One machine dies for good, and after the rebuild another.  With
# only the command of dmio-heal.timer, all volumes become whole (Q19), no disk runs full, no client sees an error,
# and nothing is lost.  One prune empties the first machine.  One that is announced as away is not replaced.
#
# DMIO_VOLUMES: how many, a multiple of four.  DMIO_SEED: for the clients.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=crash/machines.sh
. "$srcdir/crash/machines.sh"
# shellcheck source=failover/clients.sh
. "$srcdir/failover/clients.sh"

: "${DMIO_VOLUMES:=20}" "${DMIO_SEED:=$$}" "${DMIO_TIMEOUT:=900}"
(( DMIO_VOLUMES > 0 && DMIO_VOLUMES % 4 == 0 )) || die "DMIO_VOLUMES is no multiple of four"
echo "DMIO_SEED=$DMIO_SEED"
mapfile -t volumes < <(seq -f v%03g "$DMIO_VOLUMES")
read -r -a timer < <(sed -n 's/^ExecStart=dmioctl //p' "$srcdir/../examples/systemd/dmio-heal.service")
zones=([1]=a [2]=b [3]=a [4]=b [5]=c)
disk_sizes=([1]=540M [2]=480M [3]=500M [4]=460M [5]=700M)
delay=10

is_stopped ()
{
  (( 10#${1#v} % 4 == 0 ))
}

has_client ()
{
  (( 10#${1#v} % 4 == 1 ))
}

# all_are_whole: by the machines, so also the stopped volumes.
all_are_whole ()
{
  dmioctl list --json --timeout 3 > volumes.json || :
  jq -e --argjson n "$DMIO_VOLUMES" 'map(select(.whole)) | length == $n' volumes.json > /dev/null
}

# The timer runs again and again.
await_whole ()
{
  local end=$(( SECONDS + DMIO_TIMEOUT ))
  until all_are_whole; do
    (( SECONDS < end )) || die "the volumes do not become whole: $(cat volumes.json)"
    dmioctl "${timer[@]}" || die "the timer's command fails"
    check_clients
  done
  echo "$SECONDS s: all volumes are whole"
  clients_go_on
}

lose ()
{
  compgen -G "$1/legs/v*" > /dev/null || die "machine $1 has no replica"
  power_off "$1"
  echo "$SECONDS s: machine $1 is off"
  ! all_are_whole || die "nobody misses machine $1"
}

# Each volume has one leg in each zone, among these machines.
check_zones ()
{
  local name m
  for name in "${volumes[@]}"; do
    [ "$(for m; do [ ! -e "$m/legs/$name/leg.img" ] || echo "${zones[m]}"; done | sort | xargs)" = "a b c" ] ||
      die "$name is not in three zones"
  done
}

is_left_alone ()
{
  status v001 .rebuild.text | grep announced
}

check_data ()
{
  local leg
  is_stopped "$1" || dmioctl stop "$1" > /dev/null
  uri=$(dmioctl start "$1")
  dmioctl -m "$1" wait
  [ "$(status "$1" '.snapshots.list[0].copies')" -eq 3 ] || die "the snapshot of $1 lacks a copy"
  if has_client "$1"; then
    bounded "$crash_load" --check -c 1 "$1.blocks" "$uri"
    bounded nbdcopy "$uri" "$1.data"
  else
    truncate -s 4M "$1.data"
    serves "$1" "$1.data"
  fi
  dmioctl stop "$1" > /dev/null
  for leg in {3,4,5}/legs/"$1"/leg.img; do
    same "$1.data" "$leg"
  done
}

keys=$tmp/keys
mkdir "$keys"
dmioctl keygen "$keys/key.psk" > /dev/null
new_machines 1 2 3 4 5
on hub
install -D -m 600 "$keys/key.psk" "$DMIO_ROOT/etc/dmio/key.psk"
dmioctl machine add "$(at 1)" "$(at 2)" "$(at 3)" "$(at 4)" "$(at 5)"
for name in "${volumes[@]}"; do
  uri=$(dmioctl create "$name" --size 4M --copies 3 --rebuild-after $delay)
  ln -s "hosthub/var/lib/dmio/$name.messages" "$name.log" # shown if the test fails
  if ! has_client "$name"; then
    random_file "$name.data" 1M
    bounded nbdcopy --flush "$name.data" "$uri"
  fi
  dmioctl snapshot create "$name@first" > /dev/null
  ! is_stopped "$name" || dmioctl stop "$name" > /dev/null
done
for name in "${volumes[@]}"; do
  ! has_client "$name" || start_client "$name"
done
clients_go_on

lose 1
await_whole
check_zones 2 3 4 5
lose 2
await_whole
check_zones 3 4 5

boot 1
dmioctl machine prune --yes "$(at 1)"
[ -z "$(ls 1/legs)" ] || die "machine 1 still has $(ls 1/legs)"

# Machine 1 could take all that machine 3 has.
dmioctl machine away "$(at 3)" --for 1h
lose 3
wait_for is_left_alone
dmioctl "${timer[@]}"
sleep $delay
dmioctl "${timer[@]}"
clients_go_on
boot 3
await_whole
[ -z "$(ls 1/legs)" ] || die "a machine that was announced as away is replaced"

end_clients
! grep -qs 'No space left' ./*.log || die "a file system has run full"
for name in "${volumes[@]}"; do
  check_data "$name"
done
stop_named 1 3 4 5

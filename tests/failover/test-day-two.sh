#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Four machines with TLS (crash/machines.sh) have twenty volumes, which the hub serves.  A quarter is
# stopped, and a quarter has clients that know what each block may hold (crash-model.h).  From the hub,
# each machine is drained and replaced, the key is changed, half of the volumes grow, and a quarter is
# deleted.  Each command is killed half way and given again, and one machine loses power during a drain.
# No client sees an error, nothing is lost, nothing is left over (Q13), and 40 commands are enough.
# A command that is repeated counts once.  Those that set up or only judge the outcome do not count.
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
requires gdb gdb

: "${DMIO_VOLUMES:=20}" "${DMIO_SEED:=$$}" "${DMIO_TIMEOUT:=900}"
(( DMIO_VOLUMES > 0 && DMIO_VOLUMES % 4 == 0 )) || die "DMIO_VOLUMES is no multiple of four"
echo "DMIO_SEED=$DMIO_SEED"
members=(1 2 3 4)
mapfile -t volumes < <(seq -f v%03g "$DMIO_VOLUMES")
declare -A mebibytes uuid_of_deleted
commands=0

is_stopped ()
{
  (( 10#${1#v} % 4 == 0 ))
}

has_client ()
{
  (( 10#${1#v} % 4 == 1 ))
}

#-----------------------------------------------------------------------
# Commands

# interrupt "FUNCTION:N..." ARGUMENT...: dmioctl gets SIGKILL when its main thread has entered each of these
# functions in turn, for the Nth time.  So the point is the same however slow the machine is.
interrupt ()
{
  local point script=() runner=("${runner[@]}")
  echo "$SECONDS s, command $(( ++commands )): dmioctl ${*:2}; killed at $1"
  for point in $1; do
    script+=(-ex "tbreak ${point%:*} thread 1" -ex "ignore \$bpnum $(( ${point#*:} - 1 ))" -ex continue)
  done
  runner+=(gdb -nx -batch -readnever -iex 'set debuginfod enabled off' -ex 'set print thread-events off'
           -ex 'handle SIGPIPE nostop' -ex start "${script[@]}" -ex backtrace -ex kill --args)
  dmioctl "${@:2}" < /dev/null > killed.log 2>&1 || die "the command has ended before $1"
  grep -q "^#0 .*${point%:*}" killed.log || die "the command was killed elsewhere than at $1"
}

# repeat ARGUMENT...
repeat ()
{
  dmioctl "$@" < /dev/null || die "'dmioctl $*' fails after it was killed"
  check_clients
}

# twice POINTS ARGUMENT...
twice ()
{
  interrupt "$@"
  repeat "${@:2}"
}

#-----------------------------------------------------------------------
# The jobs

# It tells what was lost, which depends on when the clients have last flushed.
power_loss ()
{
  local file
  in_namespace "$1" ip link set eth0 down
  kill_named "$1" 2> /dev/null
  cp -r "$1/legs" cached
  lose_cache "$1"
  echo "$SECONDS s: machine $1 has lost power"
  clients_go_on
  mount -o loop "$1.disk" "$1"
  for file in cached/*/*.img; do
    { cmp -l "$file" "$1/legs/${file#*/}" || :; } |
      awk -v file="${file#*/}" '{ n += !seen[int(($1 - 1) / 4096)]++ }
                                END { if (n) print "  " file " has lost " n " blocks of 4 KiB" }'
  done
  umount "$1"
  boot "$1"
}

# replace MACHINE N [COMMAND...]: the drain is killed when its Nth volume has begun to move; then comes the command.
# The new machine has another address, an empty disk, and the key file of the hub.
replace ()
{
  local new=$(( $1 + 4 ))
  interrupt "resync_await:$2" machine drain "$(at "$1")"
  "${@:3}"
  repeat machine drain "$(at "$1")"
  twice machine_delete:2 machine prune --yes
  [ -z "$(find "$1/legs" -name '*.img')" ] || die "machine $1 still has $(find "$1/legs" -name '*.img')"
  twice known_find:1 machine check --wait --timeout "$patience" "$(at "$1")"
  twice "known_write:1 rename:1" machine remove "$(at "$1")"
  power_off "$1"
  rm "$1.disk"
  cp -p "$DMIO_ROOT/etc/dmio/key.psk" "$keys"
  new_machine $new
  members=("${members[@]:1}" "$new")
  twice "known_write:1 rename:1" machine add "$(at $new)"
  clients_go_on
}

# machines_with GREP-ARGUMENT...: how many have such a line in their key file.
machines_with ()
{
  { grep -l "$@" "${members[@]/%//key.psk}" || :; } | wc -l
}

# Both commands first read the keys of all four machines, and are killed when they have changed two.
change_key ()
{
  local old
  old=$(cut -d: -f2 "$keys/key.psk")
  interrupt machine_keys:7 key rotate
  [ "$(machines_with -v "$old")" -eq 2 ] || die "the rotation was not killed half way"
  repeat key rotate
  interrupt machine_keys:7 key retire --yes
  [ "$(machines_with "$old")" -eq 2 ] || die "the retirement was not killed half way"
  repeat key retire --yes
  [ "$(machines_with "$old")" -eq 0 ] || die "a machine still has the old key"
  ! grep -q "$old" "$DMIO_ROOT/etc/dmio/key.psk" || die "the hub still has the old key"
}

# Each command is killed between its request to the server and the answer.
grow_half ()
{
  local name
  for name in "${volumes[@]:0:DMIO_VOLUMES / 2}"; do
    mebibytes[$name]=6
    twice "rpc_client_call:1 poll:1" grow "$name" --size 6M
  done
}

# The last ones that have no client.  Three votes are deleted, and then three legs: each command gets further.
delete_quarter ()
{
  local i n=0
  for (( i = DMIO_VOLUMES - 1; n < DMIO_VOLUMES / 4; i-- )); do
    ! has_client "${volumes[i]}" || continue
    uuid_of_deleted[${volumes[i]}]=$(sed -n 's/^volume=//p' "$DMIO_ROOT/etc/dmio/${volumes[i]}.conf")
    twice "machine_delete:$(( 2 + n++ % 5 ))" destroy --data --yes "${volumes[i]}"
    unset "volumes[i]"
  done
}

#-----------------------------------------------------------------------
# The outcome

files_of_hub ()
{
  (cd "$DMIO_ROOT" && find etc var run/ ! -type d | sort)
}

is_whole ()
{
  dmioctl -m "$1" status --json > last-status.json
  [ "$(jq -r '[.health.complete, (.legs | map(select(.state == "in sync")), . | length),
               .log.copies, .log.all] | join(" ")' last-status.json)" = "true 3 3 3 3" ]
}

servers_of_hub ()
{
  { pgrep -x --ns "${namespace_pid[hub]}" --nslist net nbdkit || :; } | sort
}

# Once for each machine that has to have it.
needed_files ()
{
  local name
  printf '.machine\n%.0s' "${members[@]}"
  for _ in 1 2 3; do
    for name in "${volumes[@]}"; do
      printf '%s\n' "$name" "$name"/notes "$name"/{leg,log}.img{,.dmlabel,.dmterm}
    done
  done
}

check_leftovers ()
{
  local m names=("${!uuid_of_deleted[@]}")
  dmioctl machine list
  dmioctl machine list --json > machines.json
  diff <(for m in "${members[@]}"; do echo "$(at "$m") true 0"; done) \
       <(jq -r '.[] | "\(.address) \(.reachable) \(.leftovers)"' machines.json) || die "the machines are wrong"
  diff <(printf '%s\n' "${volumes[@]}") <(dmioctl list --json | jq -r '.[].name') || die "the volumes are wrong"
  find "${members[@]/%//legs}" -mindepth 1 ! -name .tombstones -printf '%P\n' | sort > files.after
  diff <(needed_files | sort) <(grep -v '^\.tombstones/' files.after) || die "files are left over on the machines"
  # A majority of its voters records that a volume is destroyed.
  printf '%s\n' "${uuid_of_deleted[@]}" | sort > uuids
  sed -n 's,^\.tombstones/,,p' files.after > tombstones
  diff uuids <(uniq tombstones) || die "the tombstones are not those of the deleted volumes"
  diff uuids <(uniq -d tombstones) || die "only one machine has the tombstone"
  # A volume that has moved keeps its present voters in a file.
  printf 'var/lib/dmio/%s.voters\n' "${volumes[@]}" > voters
  diff <(grep -vF "${names[@]/#/-e}" files.before) <(files_of_hub | grep -vxFf voters) ||
    die "files are left over on the hub"
  ! grep -E '10\.2\.0\.[1-4]\b' "$DMIO_ROOT"/etc/dmio/* || die "the hub still names an old machine"
  diff <(sort "$DMIO_ROOT"/run/dmio/*/pid) <(servers_of_hub) || die "servers are left over"
}

# After a new start, the volume has its size and its data, and so has each leg.
check_data ()
{
  local leg
  is_stopped "$1" || dmioctl stop "$1" > /dev/null
  uri=$(dmioctl start "$1")
  is_whole "$1" ||
    die "$1 is not whole: $(jq -c '[.health, .to_reconcile, .log.places, (.legs | map([.spec, .state]))]' last-status.json)"
  [ "$(bounded nbdinfo --size "$uri")" -eq $(( mebibytes[$1] << 20 )) ] || die "$1 has the wrong size"
  if has_client "$1"; then
    bounded "$crash_load" --check -c 1 "$1.blocks" "$uri"
    bounded nbdcopy "$uri" "$1.data"
  else
    truncate -s "${mebibytes[$1]}M" "$1.data"
    serves "$1" "$1.data"
  fi
  dmioctl stop "$1" > /dev/null
  for leg in */legs/"$1"/leg.img; do
    same "$1.data" "$leg"
  done
}

#-----------------------------------------------------------------------

keys=$tmp/keys
mkdir "$keys"
dmioctl keygen "$keys/key.psk" > /dev/null
new_machines "${members[@]}"
on hub
install -D -m 600 "$keys/key.psk" "$DMIO_ROOT/etc/dmio/key.psk"
dmioctl machine add "$(at 1)" "$(at 2)" "$(at 3)" "$(at 4)"
for name in "${volumes[@]}"; do
  mebibytes[$name]=4
  uri=$(dmioctl create "$name" --size 4M --copies 3)
  ln -s "hosthub/var/lib/dmio/$name.messages" "$name.log" # shown if the test fails
  if ! has_client "$name"; then
    random_file "$name.data" 1M
    bounded nbdcopy --flush "$name.data" "$uri"
  fi
  ! is_stopped "$name" || dmioctl stop "$name" > /dev/null
done
files_of_hub > files.before
for name in "${volumes[@]}"; do
  ! has_client "$name" || start_client "$name"
done
clients_go_on

# After the first drain, all volumes are on the next three machines.  The first has a client, the fourth is stopped.
replace 1 2
change_key
replace 2 1 power_loss 3
replace 3 4
grow_half
replace 4 $(( DMIO_VOLUMES - 1 ))
delete_quarter
clients_go_on
end_clients

echo "$commands commands, all on the hub; $(( 2 * commands )) with their repetitions"
[ "$commands" -le 40 ] || die "that is more than 40"
for name in "${volumes[@]}"; do
  is_stopped "$name" || wait_for is_whole "$name" || die "$name is not whole"
done
check_leftovers
for name in "${volumes[@]}"; do
  check_data "$name"
done
stop_named "${members[@]}"

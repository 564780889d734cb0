# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154
#
# More steps of reboots-guest.sh.  pgbench runs on an attached mirror, while the server is restarted
# and killed, backends are killed, and the machine is suspended.

sql ()
{
  timeout 120 psql -U postgres -At -c "$1"
}

start_database ()
{
  PATH=$(echo /usr/lib/postgresql/*/bin):$PATH
  install -d -o postgres /db/data
  runuser -u postgres -- initdb --data-checksums --auth=trust /db/data
  systemd-run --unit=database --uid=postgres -p KillSignal=SIGINT -p KillMode=mixed -p TimeoutStopSec=300 \
    "$(command -v postgres)" -D /db/data -c max_wal_size=64MB -c checkpoint_timeout=30 -c shared_buffers=8MB
  wait_for pg_isready -q
  pgbench -U postgres --initialize --scale=2 --quiet postgres
  # The logs have a line for each commit that was acknowledged.  pgbench ends with its backends.
  systemd-run --unit=pgbench -p Restart=always -p RestartSec=2 -p StartLimitIntervalSec=0 "$(command -v pgbench)" \
    -U postgres --no-vacuum --client=4 --time=100000 --log --log-prefix=/run/commits postgres
}

has_more_commits ()
{
  [ "$(sql 'select count(*) from pgbench_history')" -gt "$1" ]
}

goes_on ()
{
  wait_for has_more_commits 0
  wait_for has_more_commits $(( $(sql 'select count(*) from pgbench_history') + 50 ))
}

kill_backend ()
{
  local pid

  pid=$(sql "select min(pid) from pg_stat_activity where application_name = 'pgbench'")
  kill -KILL "$pid"
  wait_for test ! -e "/proc/$pid"
}

# suspend_under_load DIRECTORY: more writers always wait for the device.  The second has a FUSE daemon in its unit,
# through which a third writes.
suspend_under_load ()
{
  local n before
  local write='while :; do dd if=/dev/zero bs=16k count=500 oflag=direct conv=notrunc,fsync status=none'

  mount -o remount,strictatime,nodiratime "$1"
  mkdir -p /fuse
  truncate -s 8M "$1/image"
  systemd-run --unit=busy1 sh -ec "$write of=$1/busy1; done"
  systemd-run --unit=busy2 sh -ec "nbdfuse /fuse/file --command nbdkit -s file $1/image & $write of=$1/busy2; done"
  for n in "$1"/busy{1,2} /fuse/file; do
    wait_for test -s "$n"
  done
  systemd-run --unit=busy3 sh -ec "$write of=/fuse/file; done"
  # The alarm stays a few seconds ahead until the kernel freezes this loop.  By its name, the hook does not.
  systemd-run --unit=dmio-alarm sh -c 'while rtcwake --utc --mode no --seconds 15 > /dev/null; do sleep 1; done'
  before=$(< /sys/power/suspend_stats/success)
  systemctl start systemd-suspend.service
  [ "$(< /sys/power/suspend_stats/success)" -eq $(( before + 1 )) ]
  [ "$(< /sys/power/suspend_stats/fail)" -eq 0 ]
  [ "$(findmnt --noheadings --output VFS-OPTIONS "$1")" = rw,nodiratime ]
  rm "$1"/busy?
  for n in 1 2; do
    wait_for test -s "$1/busy$n"
  done
  [ -z "$(find /sys/fs/cgroup -name dmio-sleep)" ]
  systemctl is-active busy3
  systemctl stop busy3
  umount /fuse
  systemctl stop busy1 busy2 dmio-alarm
  rm "$1"/busy?
}

check_database ()
{
  local commits acknowledged

  systemctl stop pgbench
  commits=$(sql 'select count(*) from pgbench_history')
  acknowledged=$(cat /run/commits.* | wc -l)
  echo "DATABASE: $commits commits; pgbench has logged $acknowledged"
  [ "$commits" -ge "$acknowledged" ]
  sql 'select sum(delta) from pgbench_history union select sum(abalance) from pgbench_accounts
       union select sum(tbalance) from pgbench_tellers union select sum(bbalance) from pgbench_branches' |
    wc -l | grep -x 1
  systemctl stop database
  timeout 120 umount /db
  e2fsck -f -n /dev/dmio/db
  mount -o noinit_itable /dev/dmio/db /db
  pg_checksums --check -D /db/data | sed 's/^/DATABASE: /'
  ctl -m db scrub start --wait
  journalctl -b -o cat > /run/journal
  ! grep -E 'I/O error|Input/output error|blocked for more|PANIC' /run/journal || return 1
  wait_for sh -c '! grep -s "^State:.D" /proc/[0-9]*/status'
}

# All processes of the unit are killed while a request waits.
ends_with_its_unit ()
{
  local writer

  systemctl kill --kill-whom=main --signal=STOP dmio@db
  dd if=/dev/zero of=/db/waits bs=4k count=1 conv=fsync &
  writer=$!
  wait_for grep -q '[1-9]' /sys/block/nbd*/inflight
  echo 1 > "/sys/fs/cgroup$(systemctl show -P ControlGroup dmio-attach@db)/cgroup.kill"
  wait_for test ! -e /proc/$writer
  ! wait $writer || return 1
  systemctl kill --kill-whom=main --signal=CONT dmio@db
  timeout 120 umount /db
  wait_for ctl attach db
  wait_for ctl status db --check
}

kill_supervisor ()
{
  systemctl kill --kill-whom=main --signal=KILL "dmio-attach@$1"
  wait_for has "dmio-attach@$1" MainPID 0
}

outlives_its_supervisor ()
{
  kill_supervisor db
  systemctl daemon-reload
  systemctl is-active dmio-attach@db
  dd if=/dev/zero of=/db/later bs=4k count=1 conv=fsync
  timeout 120 umount /db
  wait_for ctl attach db
  mount -o noinit_itable /dev/dmio/db /db
  [ -s /db/later ]
}

# A failed device gets no link once it is forgotten: neither by its own event, nor when the next device goes.
forgets_failed_device ()
{
  local old

  old=$(realpath /dev/dmio/db)
  echo 1 > "/sys/fs/cgroup$(systemctl show -P ControlGroup dmio-attach@db)/cgroup.kill"
  wait_for systemctl is-failed dmio-attach@db
  udevadm trigger --settle "$old"
  ctl detach db
  ctl attach db
  udevadm settle
  ctl detach db
  udevadm settle
  [ ! -L /dev/dmio/db ]
  udevadm trigger --settle "$old"
  [ ! -L /dev/dmio/db ]
  timeout 120 umount /db
  ctl attach db
  mount -o noinit_itable /dev/dmio/db /db
}

# leave_to_shutdown NAME: a new mirror without its supervisor, with a cached file on LVM.
leave_to_shutdown ()
{
  ctl create "$1" --size 32M "/srv/$1"-{a,b}
  ctl attach "$1"
  vgcreate "$1" "/dev/dmio/$1"
  lvcreate --yes --size 16M --name data "$1"
  mkfs.ext4 -q "/dev/$1/data"
  mount --mkdir "/dev/$1/data" "/$1"
  kill_supervisor "$1"
  echo cached > "/$1/file"
}

step_after_database ()
{
  journalctl -b -1 -o cat -u dmio-attach@hung | grep 'ended by force'
  journalctl -b -1 -o cat -u dmio-attach@orphan > /run/journal
  ! grep -E 'by force|timed out' /run/journal || return 1
  wait_for mount /dev/orphan/data /orphan
  grep cached /orphan/file
}

# The hook is killed while it waits for a server.  Nothing stays frozen.
thaws_without_server ()
{
  systemd-run --unit=bystander sleep infinity
  systemctl kill --kill-whom=main --signal=STOP dmio@db
  # shellcheck disable=SC2016
  systemd-run --service-type=oneshot --unit=dmio-test timeout 200 sh -ec '
    frozen=/sys/fs/cgroup/system.slice/bystander.service/cgroup.freeze
    dd if=/dev/zero of=/db/waits bs=4k count=1 &
    systemctl start --no-block dmio-sleep
    until grep -qsx sync /proc/[0-9]*/comm; do sleep 0.5; done
    grep 1 $frozen
    systemctl kill --signal=KILL dmio-sleep
    until grep 0 $frozen; do sleep 0.5; done
    systemctl kill --kill-whom=main --signal=CONT dmio@db
    wait'
}

# The shutdown that follows has to end nevertheless.
hang_under_lvm ()
{
  vgcreate --yes vg /dev/dmio/db
  lvcreate --yes --size 32M --name data vg
  mkfs.ext4 -q /dev/vg/data
  mount /dev/vg/data /db
  echo cached > /db/file
  echo more >> /hung/file
  systemctl kill --kill-whom=main --signal=STOP dmio@db dmio@hung
}

step_database ()
{
  local end rounds=0

  modprobe mq-deadline
  udevadm settle
  ctl create db "$(disk one)" "$(disk two)"
  ctl attach db
  mkfs.ext4 -q /dev/dmio/db
  mkdir /db
  mount /dev/dmio/db /db
  start_database
  end=$(( SECONDS + $(sed 's/.*dmio\.seconds=\([0-9]*\).*/\1/' /proc/cmdline) ))
  while goes_on; [ $SECONDS -lt $end ] || [ $rounds -eq 0 ]; do
    ctl restart db
    goes_on
    kill_backend
    goes_on
    systemctl kill --kill-whom=main --signal=KILL dmio@db
    goes_on
    suspend_under_load /db
    rounds=$(( rounds + 1 ))
  done
  echo "DATABASE: $rounds rounds on $(realpath /dev/dmio/db) of Linux $(uname -r)"
  check_database
  thaws_without_server
  outlives_its_supervisor
  forgets_failed_device
  ends_with_its_unit
  leave_to_shutdown orphan
  leave_to_shutdown hung
  hang_under_lvm
}

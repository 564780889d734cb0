#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The resource agent for Pacemaker: each action has the status that OCF wants, also when another node has taken over.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
requires xmllint libxml2-utils
set -x

PATH=${DMIOCTL%/*}:$PATH
export HA_RSCTMP=$tmp/state OCF_RESKEY_plugin=$DMIO_PLUGIN

# agent NODE ACTION STATUS
agent ()
{
  local status=0
  OCF_RESOURCE_INSTANCE=$1 OCF_RESKEY_listen=${listen--U $tmp/$1.sock} \
    bounded sh "$srcdir/../examples/failover/dmio" "$2" || status=$?
  [ $status -eq "$3" ]
}

at_exit 'for node in one two; do agent $node stop 0; done'

agent one meta-data 0 | xmllint --noout -
agent one validate-all 6
agent one promote 3
agent one start 6
agent one monitor 7
agent one stop 0
new_majority 4M
export OCF_RESKEY_parameters="${majority[*]}"
agent one validate-all 0
bounded sh "$srcdir/../examples/failover/dmio" validate-all 2> listen.log
grep "warning: listen is not set" listen.log
for wrong in "${majority[*]:2}" "${majority[*]:0:4}" "${majority[*]} "{quorum=x,what=1,control=c}; do
  OCF_RESKEY_parameters=$wrong agent one validate-all 6
done
for right in "a.img LOG=l1 Log=l2 log=l3" "Region=a.img log=l1 log=l2 log=l3" "uuid=1234 log=l1 log=l2 log=l3"; do
  OCF_RESKEY_parameters=$right agent one validate-all 0
done
OCF_RESKEY_parameters="QUORUM=1 log=l1 log=l2 log=l3" agent one validate-all 6
listen="-U one.sock --what" agent one start 6
listen="-U one.sock --filter=missing" agent one start 5
OCF_RESKEY_plugin=missing agent one start 5
OCF_RESKEY_plugin=missing agent one monitor 7
agent one monitor 7
agent one stop 0

# It starts after a stop and after a crash, although nbdkit leaves its socket behind.
agent one start 0
agent one stop 0
agent one start 0
for listen in "-U "{"$tmp/",}one.sock -Uone.sock --unix{=," "}one.sock; do
  kill -KILL "$(cat state/dmio-one.pid)"
  wait_for agent one monitor 7
  agent one start 0
done
unset listen

# The socket of another server stays, and so does a file.
ln -s . link
: > file
for path in link/a.sock file; do
  listen="-U $path" agent two stop 0
  [ -e $path ]
done

agent one start 0
agent one monitor 0 | grep "^DMIO OK"
uri=$(uri_of one) client "write 0 4096 1"

agent two start 0
wait_for agent one monitor 7
agent one stop 0
uri=$(uri_of two) client "read 0 4096 1"

# A server that serves stays where it is, whatever its health.
kill_named a x
uri=$(uri_of two) client "write 0 4096 2"
agent two monitor 0 | grep "^DMIO WARNING"
mkdir bin
cat > bin/dmioctl <<EOF
#!/bin/sh
[ "\$4" = --check ] || exec "$DMIOCTL" "\$@"
echo "level \$LEVEL"
exit "\$LEVEL"
EOF
chmod +x bin/dmioctl
PATH=$tmp/bin:$PATH LEVEL=2 agent two monitor 0 | grep "level 2"
PATH=$tmp/bin:$PATH LEVEL=3 agent two monitor 1
kill_named y
wait_for agent two monitor 1
agent two stop 0
agent two monitor 7
agent one start 1
stop_named b z

# A mirror by its name.  Each node has its own /etc and /run.
unset OCF_RESKEY_parameters
export OCF_RESKEY_name=vol
listen=''
at_exit 'for node in one two; do DMIO_ROOT=$tmp/$node agent $node stop 0; done'
named ()
{
  bounded "$DMIOCTL" "$@"
}
machines=()
for m in n s w; do
  mkdir $m
  launch_named $m -U "$tmp/$m.sock" "$leg_plugin" dir=$m
  await_named $m
  machines+=("$(uri_of $m)")
done

export DMIO_ROOT=$tmp/one
agent one start 5
agent one monitor 7
agent one stop 0
OCF_RESKEY_name=../vol agent one start 6
at_exit 'DMIO_ROOT=$tmp/one named stop vol'
uri=$(named create vol --size 4M "${machines[@]}")
grep -v log-quorum one/etc/dmio/vol.conf > one/etc/dmio/local.conf
OCF_RESKEY_name=local agent one start 5
OCF_RESKEY_parameters=what=1 agent one start 6

# A server that is not the agent's is left alone.
agent one monitor 7
agent one start 1 2>&1 | grep "not by the cluster"
agent one stop 0
client "write 0 4096 3" flush
named stop vol
OCF_RESKEY_parameters=resync-rate=64K agent one start 0
named -m vol status
client "read 0 4096 3"

# Too few legs are a failure, but not while one is on its way.
named -m vol fail 0
client "write 0 4194304 4" flush
kill_named s
wait_for agent one monitor 1
named -m vol add 0
wait_for eval 'agent one monitor 0 | grep "^DMIO CRITICAL"'
agent one stop 0

# A start waits for a majority, if Pacemaker gives it time.  A stop does not wait for a server that hangs.
export DMIO_ROOT=$tmp/two
restart_named s
named import "${machines[1]}" vol
kill_named n s
OCF_RESKEY_CRM_meta_timeout=240000 agent two start 0 2> waits.log &
starting=$!
wait_for grep "no majority" waits.log
restart_named n
restart_named s
wait $starting
uri=$(named uri vol) client "read 0 4194304 4"
kill -STOP "$(cat state/dmio-two.pid)"
agent two stop 0
agent two monitor 7
stop_named n s w

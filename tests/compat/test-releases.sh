#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A program that was written against a release keeps working.  Earlier releases are built, and each
# is the reference: the same steps are done with it and with today's build, and all facts that a
# program could see of the old one must hold for the new one.  More may; texts for people are not
# compared.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=compat/releases.sh
. "$srcdir/compat/releases.sh"
requires readelf binutils
cc=${CC:-gcc}

# still_hold WHAT: each line of old.facts is in new.facts.
still_hold ()
{
  [ -s old.facts ] || die "$release, $1: nothing was seen"
  comm -23 <(sort -u old.facts) <(sort -u new.facts) > gone.facts
  [ ! -s gone.facts ] || die "$release, $1: no longer true:"$'\n'"$(cat gone.facts)"
  echo "$release, $1: $(sort -u old.facts | wc -l) facts hold"
}

# known_steps: those lines of stdin that the release knows.  A line "since COMMIT" begins those
# that are new with it.
known_steps ()
{
  local line each known=" "
  for each in "${releases[@]}"; do
    known+="$each "
    [ "$each" != "$release" ] || break
  done
  while read -r line; do
    case $line in
      since\ *) [[ $known == *" ${line#since } "* ]] || break ;;
      *) echo "$line" ;;
    esac
  done
}

# new_files SIZE: regions in the directory v, and nothing else there.
new_files ()
{
  rm -rf v
  mkdir v
  make_regions "$1" v/a v/b v/c v/d v/e,f v/g=h
  make_regions 5000192 v/place
}

# fields: the path of each field of the JSON on stdin, and its type unless it is null.
fields ()
{
  jq -r 'paths as $p | ($p | map(if type == "number" then "[]" else . end) | join(".")) as $name |
         $name, (getpath($p) | select(. != null) | "\($name): \(type)")'
}

# prefixed TEXT: before each line of stdin.
prefixed ()
{
  awk -v text="$1" '{ print text " -> " $0 }'
}

#-----------------------------------------------------------------------
# The library

exports ()
{
  readelf -W --dynamic --dyn-syms "$1/libdmio.so" |
    awk '/SONAME/ { print $NF } $5 == "GLOBAL" && $7 != "UND" { sub(/@@/, "@", $8); print $8 }'
}

# run_user PROGRAM DIRECTORY: with the library that is there.
run_user ()
{
  make_regions 1M one two read-only
  LD_LIBRARY_PATH=$2 ldd "$1" | grep -F "$2/libdmio.so" > /dev/null || die "$1 ignores $2"
  bounded "${no_aslr[@]}" env "LD_PRELOAD=$DMIO_PRELOAD" "LD_LIBRARY_PATH=$2" LD_BIND_NOW=1 "$1" |
    cat -n
}

check_library ()
{
  local old=$tmp/$release/lib new
  new=$(realpath "$builddir/../lib/.libs")
  exports "$old/.libs" > old.facts
  exports "$new" > new.facts
  still_hold "soname and symbols"

  # A declaration that has changed conflicts with the old one.
  sed -n '/^\(extern [^"]\|typedef \)/ { :more; /;/! { N; b more }; p }' "$old/dm-io.h" > old.h
  grep -q dm_io_async_bvec old.h
  $cc -fsyntax-only -include "$srcdir/../lib/dm-io.h" -x c old.h

  $cc -o old-user -I"$old" "$srcdir/compat/api-user.c" -L"$old/.libs" -ldmio -pthread
  $cc -o new-user -I"$srcdir/../lib" "$srcdir/compat/api-user.c" -L"$old/.libs" -ldmio -pthread
  run_user ./old-user "$old/.libs" > old.facts
  run_user ./old-user "$new" > new.facts
  still_hold "an old program with today's library"
  run_user ./new-user "$new" > new.facts
  still_hold "that program, compiled with today's header"
}

#-----------------------------------------------------------------------
# Command lines: the size of the regions, and the parameters

command_lines ()
{
  known_steps <<'EOT'
8M v/a v/b log=none
8M v/a log=none read=first
8M v/a v/b v/c init=clean quorum=2
8M region=v/e,,f region=v/g=h init=clean
8M v/a,sector=8,count=8192 v/b,count=8192,direct=off init=clean
8M v/a v/b,write-mostly init=sync resync-rate=50M read=balance timeout=1
8M v/a v/b init=clean chunk=64K log=v/1 log=v/2 timeout=86400
8M v/a v/b init=clean chunk=1T degraded=yes
64M v/a v/b init=clean log=v/place,sector=6,count=9760
since 15858a9
8M v/a,name=left v/b,name=right init=clean resync-rate=0 grow=yes
8M v/a v/b init=clean integrity=on integrity-cache=16K
8M v/a v/b init=clean integrity=off log-quorum=any
8M v/a v/b init=clean log=v/1 log=v/2 log=v/3 log-quorum=majority
64M v/a,sector=16384 log=v/a,count=16384 v/b,sector=16384 log=v/b,count=16384 init=clean
1T v/a v/b init=clean
since 43df8f5
8M v/a v/b init=clean name=vol spare-after=60 slow=keep reconnect-window=5
8M v/a v/b,timeout=5 init=clean degraded=auto state=v/state
EOT
  # 15858a9 refuses this one.
  [ "$release" != 157d0a5 ] || echo "1T v/a v/b init=clean log=v/place"
}

# offers: what clients are told of the export.
offers ()
{
  bounded nbdinfo --json --no-content "$uri" | jq -r '.exports[0] | to_entries[] |
    select(.key | test("^(can_|is_read_only|export-size$|block_size_minimum)")) |
    select(.value or .key == "is_read_only") | "\(.key) \(.value)"'
}

# Today's server also goes on with what the old one has made of each line.
check_command_lines ()
{
  local lines line words word again each
  : > old.facts
  : > new.facts
  mapfile -t lines < <(command_lines)
  for line in "${lines[@]}"; do
    read -r -a words <<< "$line"
    for each in today "$release"; do
      use_release "$each"
      new_files "${words[0]}"
      start_mirror "${words[@]:1}"
      offers | prefixed "$line" >> "$([ "$each" = today ] && echo new || echo old).facts"
      client "write 4096 65536 0x61" flush
      stop_server
    done
    again=()
    for word in "${words[@]:1}"; do
      [[ $word == init=* ]] || again+=("$word")
    done
    use_release today
    start_mirror "${again[@]}"
    client "read 0 4096 0" "read 4096 65536 0x61"
    stop_server
  done > /dev/null
  still_hold "command lines"

  use_release "$release"
  "${nbdkit[@]}" "$DMIO_PLUGIN" --dump-plugin | grep -o '^dmio[^=]*' > old.facts
  "${nbdkit[@]}" "$today_plugin" --dump-plugin | grep -o '^dmio[^=]*' > new.facts
  still_hold "keys of --dump-plugin"
}

#-----------------------------------------------------------------------
# dmioctl: the exit status that the release has, and the arguments

commands ()
{
  known_steps <<'EOT'
0 --version
0 --help
0 status
0 status --json
0 wait
0 wait --timeout=60.5
0 fail 1
0 status --json
1 fail 0
1 fail 9
1 fail
1 wait --timeout 0.1
0 add 1
0 wait --timeout 120
1 add 1
0 fail v/b
0 add v/b
1 add v/missing
0 add v/c
0 wait --timeout 120
0 status --json
1 no-such-command
1 log v/missing
since 15858a9
0 log v/a.dmlog
0 help
0 help add
0 fail 2
1 status --check
0 add --full 2
0 wait --timeout 120
0 rename 2 third --json
0 rate 50M
0 rate none
0 pause
0 resume
0 replace 1 v/d
0 wait --timeout 120
0 remove third
1 grow
0 log list
0 log add v/1
0 log move v/1 v/2
0 log list --json
0 log remove v/2
0 integrity on
0 wait --timeout 120
0 scrub start --repair --rate 64K
0 scrub pause
0 scrub status --json
0 scrub resume
0 scrub stop
0 scrub status
0 status --json
0 integrity off
0 metrics
0 events --since 0 --timeout 0
since 43df8f5
0 set timeout=20
1 set no-such-setting=1
0 spare add v/e,,f
0 status --json
0 spare remove v/e,,f
0 backup --json v/copy
0 examine v/copy
0 status --json
0 metrics
0 backup forget v/copy
EOT
}

# facts_of ARGUMENTS: of what that command has printed, in out.text.  Which other events there are
# depends on the moment.
facts_of ()
{
  case $1 in
    status\ --json)
      fields < out.text
      jq -c '[.size, .chunk_size, .quorum, .in_sync, .degraded],
             (.legs[] | [.number, .state, .by_user])' out.text ;;
    *--json) fields < out.text ;;
    metrics)
      # A state set has the samples of a gauge, and made classic parsers refuse all metrics.
      grep '^# TYPE' out.text | sed 's/ stateset$/ gauge/'
      sed -n '/^dmio/ { s/="[^"]*"//g; s/ .*//; p }' out.text ;;
    events*)
      fields < out.text
      jq -r 'select(.event | test("by-user|in-sync|removed|paused|resumed|scrub-(begun|ended)")) |
             "\(.event) \(.warning)"' out.text ;;
  esac
}

# use_dmioctl SERVER TOOL: two releases.
use_dmioctl ()
{
  local step=0 expected line words status
  new_files 8M
  use_release "$1"
  start_mirror v/a v/b init=clean
  use_release "$2"
  client "write 0 8388608 0x61" flush > /dev/null
  while read -r expected line; do
    read -r -a words <<< "$line"
    status=0
    # No release reads the format of a later one: see check_new_log.
    [[ $1 != today || $2 = today || $line != log\ v/a.dmlog ]] || expected=1
    dmioctl "${words[@]}" < /dev/null > out.text 2> error.log || status=$?
    [ $status -eq "$expected" ] || die "dmioctl of $2, server of $1: '$line' exits with $status"
    facts_of "$line" | prefixed "$step $line"
    step=$(( step + 1 ))
  done <<< "$(commands)"
  stop_server
}

check_dmioctl ()
{
  use_dmioctl "$release" "$release" > old.facts
  use_dmioctl today "$release" > new.facts
  still_hold "the old dmioctl with today's server"
  use_dmioctl today today > new.facts
  still_hold "today's dmioctl"
  [ "$release" != 157d0a5 ] || return 0 # its server takes no relative path for a leg
  use_dmioctl "$release" today > new.facts
  still_hold "today's dmioctl with the old server"
}

#-----------------------------------------------------------------------
# JSON-RPC: "result" or the code of the error, the method, and its parameters

calls ()
{
  known_steps <<EOT
result status
result status {}
result fail {"leg": 1}
-32000 fail {"leg": 0}
-32000 wait {"timeout": 0.1}
result add {"leg": 1}
result wait {"timeout": 120}
result fail {"leg": "v/b"}
result add {"leg": "$tmp/v/b"}
result add {"leg": "$tmp/v/c"}
result wait {"timeout": 120}
-32602 fail {}
-32601 no_such_method {}
since 15858a9
result rename {"leg": 2, "to": "third"}
result rate {"limit": 0}
result pause {}
result resume {}
result replace {"leg": 1, "to": "$tmp/v/d"}
result wait {"timeout": 120}
result remove {"leg": "third"}
-32000 grow {}
result log_add {"copy": "$tmp/v/1"}
result log_move {"copy": "$tmp/v/1", "to": "$tmp/v/2"}
result log_remove {"copy": "$tmp/v/2"}
result integrity_on {}
result wait {"timeout": 120}
result scrub_start {"rate": 65536, "repair": true}
result scrub_pause {}
result scrub {}
result scrub_resume {}
result scrub_stop {}
result integrity_off {}
result metrics {}
result events {}
-32602 events {"since": 1}
since 43df8f5
result set {"setting": "timeout=20"}
result spare_add {"spec": "$tmp/v/e,,f"}
result spare_remove {"spec": "$tmp/v/e,,f"}
-32000 backup_forget {"target": "$tmp/v/copy"}
EOT
}

# use_rpc RELEASE.  Whether a field is null depends on the moment, so only names are facts here.
use_rpc ()
{
  local expected method params got
  new_files 8M
  use_release "$1"
  start_mirror v/a v/b init=clean
  client "write 0 8388608 0x61" flush > /dev/null
  while read -r expected method params; do
    bounded "$python" "$srcdir/compat/call.py" "$control" "$method" ${params:+"$params"} > out.text
    got=$(jq -r '.error.code // "result"' out.text)
    [ "$got" = "$expected" ] || die "server of $1: $method $params: $(cat out.text)"
    fields < out.text | grep -v : | prefixed "$method $params"
  done <<< "$(calls)"
  stop_server
}

check_rpc ()
{
  use_rpc "$release" > old.facts
  use_rpc today > new.facts
  still_hold "JSON-RPC"
}

#-----------------------------------------------------------------------
# Leg servers

# take_over LEGS FIRST SECOND: releases.  The second mirror takes the leg servers from the first.
take_over ()
{
  local name term regions=()
  rm -f ./*.dmterm
  make_regions 8M a.img b.img x.img y.img z.img
  use_release "$1"
  for name in a b x y z; do
    start_leg $name
  done
  # 15858a9 may misread a term unless it has parsed some number before it connects: so sector=.
  regions=("$(uri_of a),sector=0" "$(uri_of b)" log-quorum=majority
           "log=$(uri_of x)" "log=$(uri_of y)" "log=$(uri_of z)")
  use_release "$2"
  launch_named first -U "$tmp/first.sock" "$DMIO_PLUGIN" "${regions[@]}" init=clean
  await_named first || die "the first mirror did not start"
  uri=$(uri_of first) client "write 0 65536 0x61" flush
  term=$(description a | grep -oP 'term \K[0-9]+(?=\..* in use)')

  use_release "$3"
  refused_mirror takeover=yes "${regions[@]}" 2> /dev/null
  start_mirror "${regions[@]}" takeover=yes
  reap_named first
  [ "$(status .term)" -gt "$term" ]
  client "read 0 65536 0x61" "write 65536 65536 0x62" "zero 0 4096" flush
  wait_in_sync 120
  stop_server
  stop_named a b x y z
  same a.img b.img
  holds b.img 0 4096 0
  holds b.img 65536 65536 0x62
}

check_leg_servers ()
{
  local legs
  for legs in "$release" today; do
    take_over "$legs" "$release" today
  done > /dev/null
  # Not from a new mirror: see check_new_log.
  take_over today "$release" "$release" > /dev/null
  take_over "$release" today today > /dev/null
  echo "$release: old and new mirrors take old and new leg servers over"
}

#-----------------------------------------------------------------------
# A release that does not know today's log refuses it, and leaves it as it is.

check_new_log ()
{
  local before
  new_files 4M
  use_release today
  start_mirror v/a v/b init=clean > /dev/null
  stop_server > /dev/null
  before=$(cksum v/*)
  use_release "$release"
  refused_mirror 'format version 5.*newer program' v/a v/b > /dev/null
  [ "$(cksum v/*)" = "$before" ]
  echo "$release: it refuses today's logs"
}

#-----------------------------------------------------------------------
# The disk of a leg has died, in a mirror that the release has made.

# after_loss RELEASE: what that one does with it.
after_loss ()
{
  new_files 8M
  use_release "$release"
  start_mirror v/a v/b init=clean quorum=2 >&2
  stop_server >&2
  use_release "$1"
  start_mirror v/a v/b quorum=2 >&2
  stop_server >&2
  rm v/b v/b.*
  start_mirror v/a degraded=yes >&2
  status '"quorum \(.quorum)"'
  dmioctl add v/c >&2
  wait_for eval 'status ".legs | length" | grep -qx 2' # a job removes the replaced leg
  status '"\(.legs | length) legs, \(.in_sync) in sync"'
  stop_server >&2
}

check_after_loss ()
{
  after_loss "$release" > old.facts
  after_loss today > new.facts
  still_hold "a start without the dead leg, and its replacement"
}

for release in "${releases[@]}"; do
  build_release "$release"
  check_library
  check_command_lines
  check_dmioctl
  check_rpc
  [ "$release" = 157d0a5 ] || check_leg_servers
  [ "$release" = 157d0a5 ] || check_new_log
  [ "$release" != 15858a9 ] || check_after_loss
done

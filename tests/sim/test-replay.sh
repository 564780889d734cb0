#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The file of a history repeats it exactly.  A history fails if its faults no longer strike, and an
# open one if it passes.  A failing one is shrunk, and a bad file is refused.

set -e -u -o pipefail

sim=$PWD/sim/test-histories
here=$(cd "$(dirname "$0")" && pwd)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"

# expect STATUS PATTERN ARGUMENT...
expect ()
{
  local status=0

  "$sim" "${@:3}" > out 2>&1 || status=$?
  if [ $status -ne "$1" ] || ! grep -qE -- "$2" out; then
    echo "test-histories ${*:3}: expected status $1 and '$2', but got status $status and:"
    cat out
    exit 1
  fi
}

# What the product does.  Whether a new history has a finding is no matter here.
steps ()
{
  { "$sim" "$@" --verbose || [ $? -eq 1 ]; } | grep -E '^# +[0-9]+\.[0-9]{6} ' | grep -v ' ==== '
}

for ((seed = 1; seed <= ${DMIO_ROUNDS:-30}; seed++)); do
  "$sim" --seed $seed --print > new.history
  steps --seed $seed > first
  steps new.history > again
  cmp first again || { echo "seed $seed is not replayed exactly"; exit 1; }
done
steps new.history --schedule 1 > again
if cmp -s first again; then
  echo "another schedule changes nothing"
  exit 1
fi

# history LINE...: these follow a start on two files.
history ()
{
  printf '%s\n' 'schedules: 4' create start "$@" > h
}

sed -n '/^# The power fails/,/^read-all/p' "$here/README.md" > h
expect 0 '^ok' h

history 'lose-write member=1 block=3' 'client write=24+8'
expect 0 '^ok' h
history 'lose-write member=1 block=3' 'client write=32+8'
expect 1 '0 of 4 times: lose-write' h
history 'lose-write member=1 block=3 optional' 'client write=32+8'
expect 0 '^ok' h
history 'wait for=flush member=1 part=leg count=99' kill
expect 1 '0 of 4 times: wait' h
history 'pull member=5'
expect 1 '0 of 4 times: pull' h
history 'pull membr=1'
expect 2 'no act has the word' h --schedules 1
history 'pull membr=1 optional'
expect 2 'no act has the word' h
history 'wait for=flushd optional'
expect 2 'no event' h
history 'client write=0+4294967304'
expect 2 'beyond any volume' h
history kill
expect 0 '^ok' h --cut 20
expect 2 'beyond its' h --cut 999999
expect 2 positive --histories 0

# A wait ends at its event: the leg has been written, and the client has no answer yet.
history 'client background write=24+8' 'wait for=written member=1 part=leg' kill
steps h | sed -n '1,/is killed/p' > first
grep -q '/sim/1/v.img: write 24+8' first
[ "$(sed -n '/server 1 serves/,$p' first | grep -c 'client: write.*done')" -eq 0 ]

# No mirror can serve without its members, so this is a finding that no mend takes away.
failing=('client write=0+8 flush' 'pull member=0' 'sleep for=2s' 'rot member=1 block=9'
         'pull member=1' 'client must-succeed write=8+8 read=0+8')
history "${failing[@]}"
expect 1 '^not ok - h$' h
expect 0 '^finding: ' h --shrink
mv out shrunk
[ "$(sed '1,/^$/d; s/ .*//' shrunk | xargs)" = 'create start pull pull client' ]
expect 1 '^not ok' shrunk

history "${failing[@]}" 'cause: product: an example' "$(grep '^finding: ' shrunk)"
expect 0 '^not ok - h # TODO open: product: an example' h
history "${failing[@]}" 'cause: unknown' 'finding: something else'
expect 1 '^not ok - h$' h
history 'cause: unknown' "$(grep '^finding: ' shrunk)"
expect 1 'no longer fails' h

history explode
expect 2 'none of the acts' h
history 'sleep for=long'
expect 2 'takes a time' h
history 'client write=8'
expect 2 'such as' h
history 'shedules: 3'
expect 2 'h:4: the fields' h
expect 2 'No such file' missing

printf '\xef\xbb\xbfschedules: 1\r\ncreate\r\nstart\r\n' > h
expect 0 '^ok' h
history '# Why.' "${failing[@]}"
expect 0 '^# Why' h --shrink

mkdir -p store/repeats
history explode
mv h store/renamed
expect 2 'end its name with' --store store
mv store/renamed store/bad.history
expect 2 'none of the acts' --store store

# A history is open if it is in that folder, and only then.
for file in "$here"/histories/*.history "$here"/histories/open/*.history; do
  [ -e "$file" ] || continue
  causes=$(grep -cE '^cause: (product: .|oracle: .|unknown)' "$file" || true)
  case $file:$causes in
    */histories/open/*:1) ;;
    */histories/open/* | *:[1-9]) echo "$file: its folder does not suit its 'cause:'"; exit 1 ;;
  esac
done

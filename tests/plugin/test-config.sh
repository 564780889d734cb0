#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# config=FILE: as editors save it, as it was written for 0.2.0, and with mistakes.

. "$(dirname "$0")/../lib/functions.sh"
. "$srcdir/lib/mirror.sh"

# means TEXT LEGS [PARAMETER...]: the file that printf makes of TEXT gives these legs, joined by |.
means ()
{
  local found
  printf %b "$1" > m.conf
  found=$(bounded "${nbdkit[@]}" -U - "$DMIO_PLUGIN" "${@:3}" config=m.conf "control=$control" \
            --run "env -u LD_PRELOAD ${no_aslr[*]} '$DMIOCTL' -s '$control' status --json" |
            jq -r '[.legs[].spec] | join("|")')
  [ "$found" = "$2" ] || die "'$1' gives '$found', not '$2'"
}

# wrong TEXT MESSAGE [PARAMETER...]
wrong ()
{
  printf %b "$1" > m.conf
  refused_mirror "error: $2" config=m.conf "${@:3}"
}

odd=('a #x' 'b ' ' c' '"d"' "it's" 'e = f' 'g#h' 'i=j' 'k\x20l' 'm"n\o')
make_regions 1M a.img b.img "${odd[@]}" a b c d $'\xc3\xa4'

# Editors.
means '\xef\xbb\xbf# mirror\r\n\r\n \t\r\n  a.img \r\n\tb.img\t# right\r\nLog = none #1' 'a.img|b.img'
means 'a.img #left\rb.img #2nd\rlog=none\r' 'a.img|b.img'
means "\"a.img\" # left\nregion = 'b.img',direct=off # 2\n'log=none'\ntimeout = \"5 s\"" 'a.img|b.img,direct=off'
means '"a #x"\n"m\\"n\\\\o"\n"k\\x20l"\nlog=none' 'a #x|m"n\o|k\x5cx20l'
for order in LE BE; do
  means "$(printf '\xef\xbb\xbfa.img\r\n\xc3\xa4\r\nlog=none\r\n' |
             iconv -f UTF-8 -t UTF-16$order | od -An -v -tx1 | tr -d '\n' | sed 's/ /\\x/g')" \
        $'a.img|\xc3\xa4'
done

# Each line was an argument.
means "a #x\nb \n c\n\"d\"\nit's\ne = f\ng#h\nregion=i=j\nk\\\\x20l\nlog=none\n" \
      "a #x|b | c|\"d\"|it's|e = f|g#h|i=j|k\\x5cx20l"
means './i=j\nlog=none' './i=j'
wrong 'a.img,name="a" #1\nb.img,name="a" #1 # too' "m.conf:2: region 'b.img,name=\"a\" #1': .* same name"
start_nbdkit null 1M
means "$uri # remote\nlog=none" "$uri"
stop_server
wrong 'a.img\n/no/disk #2/b.img\nlog=none' "m.conf:2: region '/no/disk #2/b.img'"
wrong 'log=none\nLABEL="no such dmio disk" # gone' "m.conf:2: region 'LABEL=no such dmio disk'"

# The command line comes first, wherever config= is in it.
means 'a.img\nb.img\nlog=none\ntimeout=never\ncontrol=/no/where' 'c|d' c d timeout=5
means 'a.img\nb.img\nlog=/no/where' 'a.img|b.img' log=none

wrong 'a.img\n\n# so\ntimeout = never' 'm.conf:4: timeout=never: '
wrong 'a.img\ntimeout= # none' 'm.conf:2: timeout=: '
wrong 'a.img\r\ntimeot=5\r\n' "m.conf:2: unknown parameter 'timeot'"
wrong 'a.img\nmin-version=999.0' 'm.conf:2: min-version=999.0: this is dmio '
wrong 'a.img\nmin-version=new' 'm.conf:2: min-version=new: give a version'
wrong 'a.img\nread=first\nread=first' 'm.conf:3: read= is given twice'
wrong 'a.img\n"b.img' 'm.conf:2: the closing " is missing'
wrong '"a.img" "b.img"' "m.conf:1: '\"b.img\"' follows the closing"
wrong 'a.img\n--filter=log' "m.conf:2: '--filter=log' is an option of nbdkit"
wrong 'config=m.conf' 'm.conf:1: config= cannot be used in a configuration'
wrong 'a.img\ndegraded=yes' 'm.conf:2: degraded= has no meaning' log=none
wrong '# nothing\n' 'm.conf: no region was given'
wrong 'a\0.\0i\0m\0g\0' 'm.conf: this is no configuration: it has zero bytes'
wrong 'a.img' 'config= is given twice' config=m.conf
refused_mirror '/dev/zero: this is no configuration: it is larger' config=/dev/zero
refused_mirror 'none.conf: cannot read the configuration: No such file' config=none.conf
refused_mirror 'cannot read the configuration: Is a directory' config=.

# It is not read, though it begins like a state file.
echo "volume $(cat /proc/sys/kernel/random/uuid)" > large
truncate -s 100M large
refused_mirror 'holds something else' a.img b.img init=clean state=large

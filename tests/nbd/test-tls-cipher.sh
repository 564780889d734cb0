#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# dmio-leg.service gets AES where the processor has it, and keeps the TLS policy of the system.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
requires nbdinfo libnbd-bin
set -x

echo "dmio:$(head -c 32 /dev/urandom | od -An -v -tx1 | tr -d ' \n')" > key.psk
prepare=$(sed -n "s,^ExecStartPre=/bin/sh -c '\(.*\)',\1,p" "$srcdir/../examples/systemd/dmio-leg.service" |
            sed 's,[$][$],$,g; s,/etc/gnutls/config,policy,; s,/proc/,,; s,/run/dmio-leg/,,')

# cipher_is NAME: of a connection to a server with what the unit makes of the files policy and cpuinfo.
cipher_is ()
{
  local setting=GNUTLS_SYSTEM_PRIORITY_FILE=$tmp/gnutls.config
  sh -c "$prepare"
  bounded env "$setting" nbdkit -U - -v -D nbdkit.tls.session=1 --tls=require --tls-psk=key.psk null 1M \
    --run "env -u ${setting%%=*} nbdinfo --size \"nbds+unix://dmio@/?socket=\$unixsocket&tls-psk-file=$tmp/key.psk\"" 2> said
  grep "TLS session: .*($1)" said
}

echo 'flags : fpu sse2 aes avx' > cpuinfo
cipher_is AES-128-GCM
# A session with AES changes its keys, which it does not survive if two threads use it.
bounded "${nbdkit[@]}" "${DMIO_PLUGIN%/*}/nbdkit-dmio-leg-plugin.so" --dump-plugin |
  grep -x thread_model=serialize_requests

# The system's policy still holds.
printf '[overrides]\ndisabled-version = tls1.3' > policy
cipher_is 'AES-[0-9]*-[A-Z]*'
grep 'TLS session: (TLS1.2' said
printf '[overrides]\ntls-disabled-cipher = AES-128-GCM\n' > policy
cipher_is CHACHA20-POLY1305
rm policy

echo 'Features : fp asimd crc32' > cpuinfo
cipher_is CHACHA20-POLY1305

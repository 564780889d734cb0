#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The exceptions of the simulator's oracle are those of docs/limits.md, with the same numbers and
# titles, and both agree on which are reported.  Each says which faults it takes.

set -e -u -o pipefail
export LC_ALL=C

top=$(cd "$(dirname "$0")/../.." && pwd)

# These print NUMBER, whether it is reported, and TITLE for each exception.
of_oracle ()
{
  sed -nE 's/^ *X \(([0-9]+), [A-Z_]+, (true|false), "(.*)"\).*/\1 \2 \3/p' \
    "$top/tests/sim/limits.h"
}

of_page ()
{
  awk '
    function finish() {
      if (number == "") return
      if (!takes) print number, "does not say what it takes"
      if (number != ++count) print number, "is out of order"
      if (!unsimulated) print number, reported, title
      number = ""
    }
    /^#/ { finish() }
    /^## Not simulated$/ { unsimulated = 1 }
    /^### / { number = $2 + 0; title = $0; sub(/^### [0-9]+\. /, "", title)
              takes = 0; reported = "false" }
    /^Takes: / { takes = 1 }
    /(^| )Reported\.$/ { reported = "true" }
    END { finish() }'
}

page=$top/docs/limits.md
diff -u --label tests/sim/limits.h --label docs/limits.md <(of_oracle) <(of_page < "$page")

for name in $(sed -nE 's/^ *X \([0-9]+, ([A-Z_]+),.*/\1/p' "$top/tests/sim/limits.h" | xargs); do
  if ! grep -qw "LIMIT_$name" "$top"/tests/sim/*.c; then
    echo "the oracle does not need LIMIT_$name" >&2
    exit 1
  fi
done

for edit in '/^### 2\. /d' 's/ Reported\.$//' '/^Takes: /d'; do
  if [ "$(sed "$edit" "$page" | of_page)" = "$(of_oracle)" ]; then
    echo "this test does not notice it when the page is edited with $edit" >&2
    exit 1
  fi
done

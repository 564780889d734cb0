#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The metrics: a real Prometheus reads them, with the configuration, the alerts and the queries of the
# dashboard in examples/monitoring.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
requires_python_nbd
requires prometheus prometheus
requires promtool prometheus
requires curl curl
set -x

examples=$srcdir/../examples/monitoring

free_port ()
{
  $python -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])'
}

# begin COMMAND...: in the background.
begin ()
{
  "$@" < /dev/null >> background.log 2>&1 9>&- &
  servers+=("$!")
  background+=("$!")
}

# value QUERY: what Prometheus says; fails if that is nothing.
value ()
{
  curl -sf --data-urlencode "query=$1" "http://127.0.0.1:$prometheus_port/api/v1/query" |
    jq -er '.data.result[0].value[1]'
}

# reaches QUERY NUMBER: it is that, or becomes that.
reaches ()
{
  [ "$(value "$1")" = "$2" ]
}

make_regions 16M 'a "x\.img' b.img
start_mirror 'a "x\.img' b.img init=clean
client "write 0 1048576 0x61" "write 0 1048576 0x62" flush "read 0 4096 0x62"

dmioctl metrics > metrics.text
tail -n 1 metrics.text | grep -x '# EOF'
grep -F 'dmio_leg_request_bytes_total{leg="0",region="a \"x\\.img",operation="write"} 2097152' metrics.text
grep -x 'dmio_volume_size_bytes 16777216' metrics.text

# Each request is in one bucket, and the last bucket has all.
grep -x 'dmio_leg_request_seconds_bucket{leg="1",region="b.img",operation="write",le="+Inf"} 2' metrics.text
grep -x 'dmio_leg_request_seconds_count{leg="1",region="b.img",operation="write"} 2' metrics.text

# Over HTTP.
port=$(free_port)
begin "${no_aslr[@]}" "$DMIOCTL" -s "$control" metrics --listen "$port"
wait_for curl -sf "http://127.0.0.1:$port/metrics" > http.text
grep -x 'dmio_volume_size_bytes 16777216' http.text
curl -s -o /dev/null -w '%{http_code}' "http://127.0.0.1:$port/other" | grep -x 404
curl -s -o /dev/null -w '%{http_code}' -d x "http://127.0.0.1:$port/metrics" | grep -x 405
for wrong in x 127.0.0.1 '' 99999 300.1.1.1:80 "127.0.0.1:$port"; do
  ! bounded "${no_aslr[@]}" "$DMIOCTL" -s "$control" metrics --listen "$wrong" 2> error.text ||
    die "it listens at '$wrong'"
  grep -- "--listen=$wrong: " error.text
done

# A real Prometheus reads them all.
cp "$examples"/*.yml .
bounded promtool check rules dmio.rules.yml
bounded promtool test rules dmio.rules.test.yml
sed -i "s/localhost:9728/127.0.0.1:$port/; 1i global: {scrape_interval: 1s, evaluation_interval: 1s}" prometheus.yml
bounded promtool check config prometheus.yml
prometheus_port=$(free_port)
begin prometheus --config.file=prometheus.yml --storage.tsdb.path="$tmp/data" \
      --web.listen-address="127.0.0.1:$prometheus_port"
wait_for reaches 'dmio_leg_state{leg="1", dmio_leg_state="in sync"}' 1
reaches 'up{job="dmio"}' 1
reaches 'dmio_leg_request_seconds_count{leg="1", operation="write"}' 2
dmioctl fail 1
wait_for reaches 'dmio_leg_state{leg="1", dmio_leg_state="failed"}' 1
wait_for reaches 'dmio_events_total{event="leg-failed-by-user"}' 1
wait_for reaches 'ALERTS{alertname="DmioDegraded", alertstate="pending", region="b.img"}' 1
client "write 0 1048576 0x61" flush "read 0 4096 0x61"

# The dashboard: each panel shows something.
jq -r '.panels[].targets[].expr' "$examples/grafana.json" |
  sed 's/\$__rate_interval/1m/g; s/\$instance/.*/g' > queries.text
[ "$(wc -l < queries.text)" -ge 10 ]
while read -r query; do
  wait_for value "$query"
done < queries.text

# The server of the mirror goes: Prometheus notices.
stop_server
wait_for reaches 'up{job="dmio"}' 0
end_by_signal "${background[@]}"

# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""Check metrics with the parsers of Prometheus's own Python client.

check-metrics.py formats FILE PORT
    FILE, from 'dmioctl metrics', parses in both formats; 'dmioctl metrics --listen PORT' serves
    each to who asks for it, with the same series.

check-metrics.py alerts RULES FILE...
    Print a test for promtool.  Each FILE has the metrics of one moment, and FILE.expected its
    problems as a JSON list of [cause, level]: one alert has to fire for each, and no other.
"""

import http.client
import json
import sys

from prometheus_client import parser as classic
from prometheus_client.openmetrics import parser as openmetrics

CLASSIC_TYPES = {"counter", "gauge", "histogram", "summary", "untyped"}
PROMETHEUS = "application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5,*/*;q=0.1"


def samples(parser, text):
    return [s for family in parser.text_string_to_metric_families(text) for s in family.samples]


def series(parser, text):
    return sorted((s.name, sorted(s.labels.items())) for s in samples(parser, text))


def scrape(port, accept):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
    connection.request("GET", "/metrics", headers={"Accept": accept})
    response = connection.getresponse()
    return response.getheader("Content-Type"), response.read().decode()


def formats(name, port):
    text = open(name).read()
    expected = series(openmetrics, text)
    assert expected and series(classic, text) == expected
    assert {line.split()[3] for line in text.splitlines() if "# TYPE" in line} <= CLASSIC_TYPES

    for accept in PROMETHEUS, "*/*":
        kind, text = scrape(port, accept)
        assert kind.startswith("application/openmetrics-text"), kind
        assert series(openmetrics, text) == expected
    for accept in "text/plain;version=0.0.4", "application/openmetrics-text;q=0.1, TEXT/PLAIN":
        kind, text = scrape(port, accept)
        assert kind.startswith("text/plain; version=0.0.4"), kind
        assert series(classic, text) == expected
        for family in classic.text_string_to_metric_families(text):
            assert family.samples or family.name == "dmio_problem", family
            assert family.type in CLASSIC_TYPES - {"untyped"} and family.documentation, family


def selector(name, labels):
    return name + "{" + ",".join(f"{k}={json.dumps(v)}" for k, v in labels.items()) + "}"


def alert_test(name):
    firing = {}
    for cause, level in json.load(open(name + ".expected")):
        if level != "ok":
            key = selector("", {"cause": cause, "severity": level})
            firing[key] = firing.get(key, 0) + 1
    return {
        "name": name,
        "interval": "1m",
        "input_series": [
            {"series": selector(s.name, dict(s.labels, instance="a")), "values": f"{s.value}x15"}
            for s in samples(openmetrics, open(name).read()) if "_bucket" not in s.name],
        "promql_expr_test": [{
            "expr": 'count by (cause, severity) (ALERTS{alertstate="firing"})',
            "eval_time": "15m",
            "exp_samples": [{"labels": key, "value": n} for key, n in firing.items()]}],
    }


if sys.argv[1] == "formats":
    formats(sys.argv[2], int(sys.argv[3]))
else:
    json.dump({"rule_files": [sys.argv[2]], "tests": [alert_test(n) for n in sys.argv[3:]]},
              sys.stdout)

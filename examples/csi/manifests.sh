#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Prints dmio.yaml, the chart with its defaults.  Arguments go to 'helm template'.

set -e
echo "# Made from the chart by manifests.sh."
helm template dmio "$(dirname "$0")/chart" --namespace kube-system "$@"

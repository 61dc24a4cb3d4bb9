#!/usr/bin/env bash
# Prints the Debian package version for a version of the program. A commit must sort before every release and after earlier commits,
# even though its hash may begin with any digit.
set -euo pipefail
version=${1#v}
[[ $version =~ ^[0-9]+\.[0-9] ]] || version=0~$(git log -1 --format=%ct 2>/dev/null || date +%s).$version
echo "$version"

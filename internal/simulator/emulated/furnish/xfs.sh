#!/usr/bin/env bash
# Creates an XFS file system on the whole disk, without a partition table.
set -euo pipefail
mkfs.xfs -q -f -L backup "$1"
udevadm settle

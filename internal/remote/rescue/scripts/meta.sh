#!/usr/bin/env bash
# Reads or replaces Talos' META on a disk: two copies of 256 KiB at the start of the partition META.
#
#   meta.sh read DISK SECTOR START      prints it as base64
#   meta.sh write DISK SECTOR START     writes /run/talos-manager/meta, then removes that
#
# SECTOR is the sector size in bytes and START the partition's first sector. The script accesses the disk itself, because
# the kernel may not know the new partitions yet. Exit 74: the written data does not read back.
set -euo pipefail

disk=$2 sector=$3 start=$4
file=/run/talos-manager/meta
count=$((512 * 1024 / sector))

# take prints META from the disk, bypassing the cache. The copies briefly hold a secret, so they stay in memory.
take() {
	blockdev --flushbufs "$disk"
	dd if="$disk" bs="$sector" skip="$start" count="$count" status=none
}

case $1 in
read)
	take | base64 -w 0
	;;
write)
	trap 'rm -f "$file"' EXIT
	dd if="$file" of="$disk" bs="$sector" seek="$start" conv=notrunc,fsync,nocreat status=none
	take | cmp -s - "$file" || { echo "META on $disk does not hold what was written to it" >&2; exit 74; }
	;;
esac

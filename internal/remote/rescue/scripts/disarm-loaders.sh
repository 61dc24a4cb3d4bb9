#!/usr/bin/env bash
# Hides the boot loaders on an EFI system partition from the firmware, whichever way it looks for them (by the entries
# of its menu, or by names that it knows): renames the directory EFI. No data is lost. To undo it by hand:
#
#   mount /dev/PARTITION /mnt && mv /mnt/EFI.talos-manager /mnt/EFI && umount /mnt
#
#   disarm-loaders.sh PARTITION      (/dev/…)
set -euo pipefail

device=$(lsblk -nrpo NAME "$1" | tail -n 1) # if the partition is in an array, mount the array
while grep -q "^$device " /proc/mounts; do umount "$device"; done # a read-only mount left by an interrupted facts.sh
at=$(mktemp -d)
mount -t vfat "$device" "$at"
trap 'umount "$at"; rmdir "$at"' EXIT
if [ -e "$at/EFI" ]; then
	hidden=$at/EFI.talos-manager
	[ ! -e "$hidden" ] || hidden=$hidden.$(date +%s) # keep the directory of an earlier run
	mv "$at/EFI" "$hidden"
	sync
	echo "renamed EFI to ${hidden##*/}"
fi

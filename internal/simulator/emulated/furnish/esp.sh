#!/usr/bin/env bash
# Creates an EFI system partition left over from Debian, whose boot loader starts but finds nothing to boot. With UEFI it
# also puts the entry "debian" first in the boot order.
set -euo pipefail
sgdisk --zap-all "$1" >/dev/null
sgdisk -n 1:0:+64M -t 1:ef00 -c 1:EFI-SYSTEM "$1" >/dev/null
udevadm settle
part=$(lsblk -nrpo NAME "$1" | sed -n 2p)
mkfs.vfat "$part" >/dev/null
at=$(mktemp -d)
mount "$part" "$at"
mkdir -p "$at/EFI/debian" "$at/EFI/BOOT"
cp /root/.oldroot/nfs/loader.efi "$at/EFI/debian/shimx64.efi"
cp /root/.oldroot/nfs/loader.efi "$at/EFI/BOOT/BOOTX64.EFI"
umount "$at"
rmdir "$at"
udevadm settle
[ -d /sys/firmware/efi ] || exit 0
mount -o remount,rw /sys/firmware/efi/efivars
efibootmgr -q -c -d "$1" -p 1 -L debian -l '\EFI\debian\shimx64.efi'
mount -o remount,ro /sys/firmware/efi/efivars

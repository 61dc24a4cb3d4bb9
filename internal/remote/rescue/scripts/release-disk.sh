#!/usr/bin/env bash
# Has whatever stands on a disk let go of it, before anything is written to it, and prints what it stopped:
#
#   release-disk.sh DISK      (/dev/…)
#
# No data is lost: "mdadm --assemble --scan", "vgchange -ay" and mount restore everything. lsblk lists the disk, then its
# partitions, then the arrays and volumes on them, so they are stopped in reverse order. Exit 71: the disk is still busy.
set -u

disk=$1
[ -b "$disk" ] || { echo "there is no disk $disk" >&2; exit 66; }

lsblk -nrpo NAME,TYPE "$disk" | tac | while read -r name type; do
	[ -b "$name" ] || continue # it spanned two partitions and is already stopped
	if grep -q "^$name " /proc/swaps 2>/dev/null && swapoff "$name"; then echo "swap on ${name#/dev/} switched off"; fi
	while grep -q "^$name " /proc/mounts && umount "$name"; do echo "${name#/dev/} unmounted"; done
	case $type in
	raid*) mdadm --stop "$name" >/dev/null 2>&1 && echo "array ${name#/dev/} stopped" ;;
	lvm) dmsetup remove "$name" >/dev/null 2>&1 && echo "volume ${name#/dev/mapper/} switched off" ;;
	crypt) { cryptsetup close "$name" || dmsetup remove "$name"; } >/dev/null 2>&1 && echo "encrypted volume ${name#/dev/mapper/} closed" ;;
	mpath) dmsetup remove "$name" >/dev/null 2>&1 && echo "multipath ${name#/dev/mapper/} switched off" ;;
	esac
done

held=$(lsblk -nro NAME,TYPE,MOUNTPOINT "$disk" | grep -vE '^[^ ]+ (disk|part) ?$' | tr '\n' ';')
[ -z "$held" ] || { echo "disk $disk is still held by $held" >&2; exit 71; }

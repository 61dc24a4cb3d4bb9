#!/usr/bin/env bash
# Loads Talos' kernel into memory, to be started by kexec.sh, and wipes the disk that it is to install itself on.
# Started detached, under a lock, by start.sh:
#
#   load-kernel.sh TOKEN DISK KERNEL INITRAMFS
#
# TOKEN identifies the operation, DISK is /dev/…, KERNEL and INITRAMFS are URLs. The kernel command line is in
# /run/talos-manager/cmdline.TOKEN, which is removed at the end because it contains a one-time code. The old contents of
# DISK are lost once the phase is "wiping", which starts only after the kernel is loaded. Other disks are not touched.
#
# An older Talos must not stay on the disk: its STATE would override the fetched config.
#
# The state goes to /run/talos-manager/state, with the log next to it. Exit 66: no such disk, 69: kernel or initramfs
# unavailable, 70: kexec rejects them, 71: the disk is busy, 74: the disk cannot be written, 78: too little memory, 79:
# cancelled.
set -euo pipefail

token=$1 disk=$2 kernel=$3 initramfs=$4
run=/run/talos-manager
store=$run/kexec

total='' began='' now=starting

say() { printf 'token=%s\nphase=%s\nexit=%s\nbegan=%s\ntotal=%s\n' "$token" "$1" "$2" "$began" "$total"; }

phase() {
	now=$1 began=$(date +%s)
	say "$now" '' >"$run/state.new"
	mv "$run/state.new" "$run/state"
	echo "$now: $disk"
}

finish() {
	code=$?
	if mountpoint -q "$store"; then umount "$store" || true; fi
	rm -f "$run/cmdline.$token"
	say "$now" "$code" >"$run/state.new"
	mv "$run/state.new" "$run/state"
}
trap finish EXIT

# fail CODE MESSAGE prints a one-line message for the user and exits.
fail() {
	echo "$2"
	exit "$1"
} >&2

# length URL prints the Content-Length of the last response, after redirects.
length() {
	curl -fsSIL --connect-timeout 30 --max-time 60 "$1" | tr -d '\r' | sed -n 's/^[Cc]ontent-[Ll]ength: *\([0-9]*\)$/\1/p' | tail -n 1
}

memory() { sed -n "s/^$1: *\([0-9]*\) kB/\1/p" /proc/meminfo; }

# get URL FILE downloads a file. curl checks its length against Content-Length.
get() {
	curl -fsSL --connect-timeout 30 --speed-limit 1000 --speed-time 60 --retry 5 -o "$2" "$1" || fail 69 "$1 cannot be downloaded"
	[ -s "$2" ] || fail 69 "$1 is empty"
	echo "$1 has SHA-256 $(sha256sum "$2" | cut -d ' ' -f 1)"
}

# wipe erases signatures. It starts with the partitions, because a later partition at the same offset would expose the old
# file system or array. Then it zeroes the partition tables at both ends of the disk. "set -e" does not apply here,
# because the caller tests the result.
wipe() {
	lsblk -nrpo NAME,TYPE "$disk" | tac | while read -r name type; do
		[ "$type" = part ] || [ "$name" = "$disk" ] || continue
		wipefs -a -f "$name" || exit 1
	done >/dev/null || return 1
	sgdisk --zap-all "$disk" >/dev/null 2>&1 || true
	local mib=$(($(blockdev --getsize64 "$disk") / 1048576)) broken="disk $disk cannot be written: it may be failing (dmesg says more)"
	dd if=/dev/zero of="$disk" bs=1M count=1 conv=fsync,nocreat status=none || fail 74 "$broken"
	dd if=/dev/zero of="$disk" bs=1M count=1 seek=$((mib - 1)) conv=fsync,nocreat status=none || fail 74 "$broken"
	blockdev --rereadpt "$disk" >/dev/null 2>&1 || true
}

phase checking
[ -b "$disk" ] || fail 66 "there is no disk $disk: nothing was changed"
first=$(length "$kernel") || fail 69 "$kernel cannot be downloaded: nothing was changed"
second=$(length "$initramfs") || fail 69 "$initramfs cannot be downloaded: nothing was changed"
if [ -n "$first" ] && [ -n "$second" ]; then
	total=$((first + second))
	# Three copies: the files, kexec's memory and the kernel's. Talos itself needs 2 GB.
	need=$((total * 3 / 1024 + 131072))
	free=$(memory MemAvailable)
	[ "$free" -ge "$need" ] || fail 78 "kernel and initramfs need $((need / 1024)) MB of memory, $((free / 1024)) MB are free: nothing was changed"
fi
[ "$(memory MemTotal)" -ge 1900000 ] || fail 78 "Talos needs 2 GB of memory to install itself: nothing was changed"

# The rescue system's own in-memory file system is limited in size, so mount a larger tmpfs.
phase downloading
mkdir -p "$store"
if mountpoint -q "$store"; then umount "$store"; fi # left by a killed run
mount -t tmpfs -o size=90%,mode=700 talos-manager "$store"
get "$kernel" "$store/vmlinuz"
get "$initramfs" "$store/initramfs.xz"

phase loading
kexec -l "$store/vmlinuz" --initrd="$store/initramfs.xz" --command-line="$(cat "$run/cmdline.$token")" ||
	fail 70 "kexec rejected $kernel: nothing was changed"
[ "$(cat /sys/kernel/kexec_loaded)" = 1 ] || fail 70 "the kernel was not loaded: nothing was changed"

# As in write-image.sh.
phase wiping
if [ -e "$run/off.$token" ]; then
	now=stopped
	fail 79 "it was cancelled: nothing was changed"
fi
wipe || fail 71 "disk $disk is still in use: $(lsblk -nro NAME,TYPE "$disk" | tr '\n' ' ')"
sync

phase loaded

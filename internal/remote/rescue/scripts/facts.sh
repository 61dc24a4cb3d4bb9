#!/usr/bin/env bash
# Prints what this machine is, in sections, in one round trip:
#
#   facts.sh PROGRAM...
#
# It changes nothing. To find an earlier Talos and boot loaders, it mounts file systems read-only, without replaying
# journals, and unmounts them again. From an earlier Talos config it prints only the cluster name, id and endpoint and the
# hostname. For the system that a Cloud server came with, it reports whether it has been used. It also lists the PROGRAMs
# that are missing.
set -u

section() { printf '\n==> %s\n' "$1"; }

# slow runs a command that may hang on a broken disk, with a timeout. It truncates the output and discards errors.
slow() { timeout 60 "$@" 2>/dev/null </dev/null | head -c 400000; }

# line NAME FILE prints the start of a sysfs file as NAME=VALUE, without unprintable characters.
line() {
	[ -r "$2" ] || return 0
	printf '%s=%s\n' "$1" "$(head -c 300 "$2" 2>/dev/null | tr -cd '[:print:]')"
}

section clock
date +%s.%N
section hostname
hostname
section root
mount | grep ' on / '
section mounts
cat /proc/mounts
section filesystems # in use by the kernel, even if no mount shows them; see generic.go
for used in /sys/fs/ext4/* /sys/fs/xfs/* /sys/fs/f2fs/* /sys/fs/btrfs/*/devices/*; do
	[ ! -e "$used" ] || printf '%s\n' "${used##*/}"
done
section motd
head -c 8192 /etc/motd 2>/dev/null
section uuid
cat /sys/class/dmi/id/product_uuid 2>/dev/null || dmidecode -s system-uuid
section system
dmidecode -t system 2>/dev/null | head -c 8192
section dmi
for name in sys_vendor product_name product_serial board_vendor board_name board_serial; do
	line "$name" "/sys/class/dmi/id/$name"
done
section firmware
if [ -d /sys/firmware/efi ]; then echo uefi; else echo bios; fi
section secureboot
od -An -tu1 -j4 -N1 /sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c 2>/dev/null
section uefi
if [ -d /sys/firmware/efi ]; then slow efibootmgr -v; fi
section cpu
grep -m 1 'model name' /proc/cpuinfo || lscpu | grep -m 1 'Model name' # ARM's cpuinfo has no names
section machine
uname -m
section cores
grep -c '^processor' /proc/cpuinfo
section memory
grep '^MemTotal:' /proc/meminfo

section lsblk
slow lsblk -J -b -o NAME,TYPE,SIZE,MODEL,SERIAL,WWN,RO,ROTA,TRAN,LOG-SEC,FSTYPE,LABEL,UUID,PTTYPE,PARTTYPE,PARTUUID,PARTLABEL,MOUNTPOINT
# Reading a failing disk may hang for minutes and cannot be interrupted. So each disk is first probed in the background,
# and a disk that does not respond within 8 s is skipped.
section silent
asked=$(mktemp -d) disks='' silent=''
for disk in /sys/block/*; do
	disk=${disk##*/}
	case $disk in loop* | ram* | zram* | sr* | fd* | md* | dm-* | nbd*) continue ;; esac
	disks="$disks $disk"
	{
		timeout 60 blkid -p "/dev/$disk"
		: >"$asked/$disk"
	} >/dev/null 2>&1 </dev/null &
done
for ((i = 0; i < 80; i++)); do
	silent=''
	for disk in $disks; do
		[ -e "$asked/$disk" ] || silent="$silent $disk"
	done
	[ -n "$silent" ] || break
	sleep 0.1
done
echo "$silent"
rm -rf "$asked"
# shellcheck disable=SC2086 # one word a disk
alone="^/dev/($(printf '%s|' $silent)none)(p?[0-9]+)?( |$)"
# answering prints lsblk's lines for the devices that responded.
answering() { lsblk -nrpo "$@" 2>/dev/null | grep -vE "$alone"; }

section sysfs
for disk in /sys/block/*; do
	case ${disk##*/} in loop* | ram* | zram* | sr* | fd* | md* | dm-* | nbd*) continue ;; esac
	echo "disk=${disk##*/}"
	for name in wwid device/wwid serial device/serial; do line "$name" "$disk/$name"; done
	case ${disk##*/} in sd*) printf 'links=%s\n' "$(slow udevadm info -q symlink -n "/dev/${disk##*/}" | tr -cd '[:print:]')" ;; esac
	case " $silent " in *" ${disk##*/} "*) continue ;; esac
	# The first two bytes of the boot sector's code, and its signature.
	printf 'boot=%s\n' "$(slow head -c 512 "/dev/${disk##*/}" | od -An -v -tx1 | tr -d ' \n' | sed 's/^\(....\).*\(....\)$/\1\2/')"
	# The SCSI serial number page, without its four-byte header.
	if [ -r "$disk/device/vpd_pg80" ]; then
		printf 'vpd80=%s\n' "$(tail -c +5 "$disk/device/vpd_pg80" 2>/dev/null | head -c 100 | tr -cd '[:print:]')"
	fi
done
# lsblk relies on udev, which may lag or not be running, so probe the devices directly too.
devices=$(answering NAME,TYPE | grep -vE ' (loop|rom)$' | cut -d ' ' -f 1 | sort -u | head -n 500)
section blkid
# shellcheck disable=SC2086 # one word a device
[ -z "$devices" ] || slow blkid -p -o export $devices
section wipefs
# shellcheck disable=SC2086
[ -z "$devices" ] || slow wipefs -n -J $devices
section mdstat
head -c 65536 /proc/mdstat 2>/dev/null
# mdadm and pvs scan all disks unless they are given a list.
only='' which=()
if [ -n "$silent" ]; then
	only=$devices accept=''
	for device in $devices; do accept="$accept\"a|^$device\$|\", "; done
	which=(--config "devices { filter = [ $accept\"r|.*|\" ] }")
fi
section mdadm
# shellcheck disable=SC2086
slow mdadm --examine --scan --verbose $only
section pvs
slow pvs "${which[@]}" --noheadings --nosuffix --separator '|' -o pv_name,vg_name,vg_uuid,vg_missing_pv_count

# look DEVICE TYPE OPTIONS COMMAND... mounts a device read-only, runs the command in it, and unmounts it.
look() {
	local device=$1 kind=$2 options=$3 at
	shift 3
	at=$(mktemp -d) || return 0
	if timeout 60 mount -t "$kind" -o "$options" "$device" "$at" 2>/dev/null </dev/null; then
		(cd "$at" && "$@")
		umount "$at"
	else
		echo "unreadable=yes"
		umount "$at" 2>/dev/null # the mount may have succeeded despite the timeout
	fi
	rmdir "$at"
}

# shellcheck disable=SC2317 # look calls it
# talos prints the names in the config of an earlier Talos, at any indentation. Since 1.14 they are in separate documents.
talos() {
	[ -f config.yaml ] || return 0
	echo config=yes
	{
		sed -n '/^cluster:/,/^[a-z-]/{
			s/^ \{1,8\}clusterName: */cluster=/p
			s/^ \{1,4\}id: */id=/p
			/^ *controlPlane:/,/endpoint:/s/^ *endpoint: */endpoint=/p
		}
		s/^clusterName: */cluster=/p
		s/^clusterID: */id=/p
		/^kind: KubeClusterConfig/,/^---/s/^endpoint: */endpoint=/p' config.yaml | head -c 2000
		sed -n '/^machine:/,/^[a-z-]/{
			/^ *network:/,$s/^ \{2,8\}hostname: */hostname=/p
		}
		s/^hostname: */hostname=/p' config.yaml | head -n 1 | head -c 500
	} 2>/dev/null
}

# shellcheck disable=SC2317 # look calls it
loaders() {
	for entry in EFI/*; do # FAT is case-insensitive
		[ ! -e "$entry" ] || printf 'loader=%s\n' "$entry"
	done | head -n 40
}

# shellcheck disable=SC2317 # look calls it
# image prints the name of an installed system and the first sign that it has been used since the provider installed it.
# If use cannot be ruled out, that counts as a sign. The last 30 s before the restart may be missing, because they were
# only in memory.
image() {
	local id dir booted=yes set=var/lib/cloud/instances
	[ -f etc/os-release ] || return 0
	sed -n 's/^PRETTY_NAME=/system=/p' etc/os-release | head -n 1 | head -c 200
	id=$(head -c 100 var/lib/cloud/data/instance-id 2>/dev/null)
	# An image that was never booted has no instance, and systemd has not filled its machine-id.
	if [ -z "$id" ] && [ -z "$(ls "$set" 2>/dev/null)" ] && [ -f etc/machine-id ] && [ ! -s etc/machine-id ]; then
		booted=no
	elif [ -z "$id" ] || [ "$id" != "$(cat /sys/class/dmi/id/product_serial 2>/dev/null)" ] || [ "$(ls "$set" 2>/dev/null)" != "$id" ]; then
		echo "used=it was not set up for this server alone"
		return 0
	elif [ ! -f "$set/$id/user-data.txt" ] || [ -s "$set/$id/user-data.txt" ]; then
		echo "used=it was set up with user data"
		return 0
	fi
	for dir in home srv opt root; do
		if [ -n "$(ls "$dir" 2>/dev/null)" ] || [ -e "$dir/.bash_history" ]; then
			echo "used=there are files in /$dir"
			return 0
		fi
	done
	if [ "$booted" = no ]; then
		echo "untouched=yes"
		return 0
	fi
	# The journal stores short messages uncompressed. After rotation, its first file has sequence number 1 in its name.
	if ! cd var/log/journal 2>/dev/null || ! ls ./*/system.journal >/dev/null 2>&1; then
		echo "used=it has no journal that would tell whether anybody logged in"
	elif ls ./*/*@* >/dev/null 2>&1 && ! ls ./*/system@*-0000000000000001-*.journal >/dev/null 2>&1; then
		echo "used=its journal does not reach back to its first boot"
	else
		timeout 60 grep -aqE 'Accepted [a-z/-]+ for |LOGIN ON ' ./*/*.journal 2>/dev/null
		case $? in
		0) echo "used=someone has logged in to it" ;;
		1) echo "untouched=yes" ;;
		esac
	fi
}

section systems
if [ "$(cat /sys/class/dmi/id/sys_vendor 2>/dev/null)" = Hetzner ]; then # a Cloud server
	answering NAME,TYPE | while read -r device type; do
		if [ "$type" != part ] || [ "$(blkid -p -s TYPE -o value "$device" 2>/dev/null)" != ext4 ]; then continue; fi
		echo "device=${device##*/}"
		look "$device" ext4 ro,noload image
	done
fi
section talos
answering NAME,PARTLABEL | while read -r device label; do
	[ "$label" = STATE ] || continue
	echo "device=${device##*/}"
	case $(blkid -p -s TYPE -o value "$device" 2>/dev/null) in
	crypto_LUKS) echo "encrypted=yes" ;;
	xfs) look "$device" xfs ro,norecovery talos ;;
	esac
done
section esp
answering NAME,PARTTYPE | while read -r device type; do
	case $type in c12a7328-f81f-11d2-ba4b-00a0c93ec93b | C12A7328-F81F-11D2-BA4B-00A0C93EC93B | 0xef) ;; *) continue ;; esac
	echo "device=${device##*/}"
	top=$(lsblk -nrpo NAME "$device" | tail -n 1) # if the partition is in an array, mount the array
	look "$top" vfat ro loaders
done

section addresses
ip -j addr
section links
for nic in /sys/class/net/*; do
	printf '%s %s %s\n' "${nic##*/}" "$(cat "$nic/carrier" 2>/dev/null || echo 0)" "$(cat "$nic/speed" 2>/dev/null || echo 0)"
done
section routes
ip -j route
section routes6
ip -j -6 route show default
section dhcp
# Detect DHCP from the kernel's or the initramfs' client, from networkd, or from the route.
if grep -qs 'ip=[^ ]*dhcp' /proc/cmdline || grep -qs '^PROTO=.*dhcp' /run/net-*.conf || ip -j route show default | grep -q '"dhcp"'; then echo yes; fi
section missing
for program in "$@"; do
	command -v "$program" >/dev/null || echo "$program"
done
exit 0

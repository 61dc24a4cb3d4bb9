#!/usr/bin/env bash
# Writes a Talos image to a disk and proves it. Started detached, under a lock, by start.sh:
#
#   write-image.sh TOKEN DISK URL FORMAT [SHA256 [PATIENCE]]
#
# TOKEN identifies the operation, DISK is /dev/…, FORMAT is zst, xz, gz or raw, SHA256 is the checksum of the file at URL
# ("" if unknown), and PATIENCE is how many seconds the connection may be down. The file is streamed, never stored. With a
# SHA256 it is therefore fetched twice: first to verify it, before any data is lost.
# The old contents of DISK are lost once the phase is "wiping". Other disks are not touched. After a later failure both
# ends of the disk are zeroed, so that a partial image never boots.
#
# The state goes to /run/talos-manager/state, with the log next to it. Exit 65: wrong checksum, 66: no such disk, 69:
# image unavailable, 71: the disk is busy, 74: writing or reading the disk failed, 75: the disk is too small, 76: wrong
# architecture, 77: the clock is wrong, 78: no memory left for the state files, 79: cancelled.
set -euo pipefail

token=$1 disk=$2 url=$3 format=$4 sum=${5:-} patience=${6:-300}
run=/run/talos-manager
where=$(dirname "$0")

# Fields of the state file. size is the image's size and total the download's, in bytes ("" while unknown). start and end
# are the disk's count of written sectors before and after the write.
total='' size='' way='' start='' end='' began='' restarts=0 digest=''

say() {
	printf 'token=%s\nphase=%s\nexit=%s\nbegan=%s\ntotal=%s\nsize=%s\nway=%s\nstart=%s\nend=%s\nrestarts=%s\nsha256=%s\ndisk=%s\n' \
		"$token" "$1" "$2" "$began" "$total" "$size" "$way" "$start" "$end" "$restarts" "$digest" "$disk"
}

# fate is appended to error messages and tells the user what happened to the disk's old contents.
now=starting touched='' fate=': nothing was written'

phase() {
	now=$1 began=$(date +%s)
	rm -f "$run/dd"
	{ say "$now" '' >"$run/state.new" && mv "$run/state.new" "$run/state"; } || fail 78 "no memory is left for files in $run"
	echo "$(date +%T.%3N) $now: $disk"
}

finish() {
	code=$?
	[ "$code" = 0 ] || [ -z "$touched" ] || blank
	{ say "$now" "$code" >"$run/state.new" && mv "$run/state.new" "$run/state"; } || say "$now" "$code" >"$run/state"
}
trap finish EXIT

# fail CODE MESSAGE prints a one-line message for the user and exits.
fail() {
	echo "$2$fate"
	exit "$1"
} >&2

# blank zeroes both ends of the disk, which hold the partition tables and boot code.
blank() {
	local mib=$(($(blockdev --getsize64 "$disk" || echo 0) / 1048576))
	[ "$mib" -gt 1 ] || return 0
	dd if=/dev/zero of="$disk" bs=1M count=1 conv=fsync,nocreat status=none || true
	dd if=/dev/zero of="$disk" bs=1M count=1 seek=$((mib - 1)) conv=fsync,nocreat status=none || true
} 2>/dev/null

# ---- the file ------------------------------------------------------------------------------------------------------

# get runs curl with the common options. Its stderr, ending with the byte count and HTTP status, goes to $run/curl.
get() {
	curl -fsSL --connect-timeout 15 --speed-limit 1000 --speed-time 15 -w '%{stderr}got=%{size_download} code=%{http_code}\n' "$@" "$url" 2>"$run/curl"
}

word() { sed -n "s/.*$1=\([0-9][0-9]*\).*/\1/p" "$run/curl" | tail -n 1; }

# reason prints curl's error message, or else the HTTP status.
reason() {
	local text
	text=$(sed -n 's/^curl: ([0-9]*) //p' "$run/curl" | tail -n 1)
	echo "${text:-the server answers $(word code)}"
}

# lost CODE reports whether curl's failure is permanent, so that a retry is useless.
lost() {
	case $1,$(word code) in
	22,408 | 22,429 | 22,5*) return 1 ;;
	22,* | 60,* | 3,* | 1,*) return 0 ;;
	esac
	return 1
}

# unavailable CODE REASON exits because the file cannot be fetched. A certificate outside its validity period often means
# that the local clock is wrong, so it compares with the server's Date header, fetched without TLS verification.
unavailable() {
	local theirs ours
	ours=$(date -u +%s)
	if [ "$1" = 60 ] && theirs=$(date -u -d "$(curl -skI --max-time 15 "$url" | tr -d '\r' | sed -n 's/^[Dd]ate: //p' | tail -n 1)" +%s) &&
		[ $((ours - theirs > 3600 || theirs - ours > 3600)) = 1 ]; then
		fail 77 "this machine's clock reads $(date -u -d "@$ours" '+%F %R'), the image server's $(date -u -d "@$theirs" '+%F %R') UTC: certificate validation fails, so $url cannot be downloaded: $2"
	fi
	fail 69 "image $url cannot be downloaded: $2"
}

# look fetches the first bytes of the file to learn whether it exists, its type, its length and range support.
ranges='' tag=''
look() {
	local code until
	until=$(($(date +%s) + (patience < 30 ? patience : 30)))
	while :; do
		code=0
		get -r 0-31 -D "$run/headers" | head -c 32 >"$run/first" || code=$?
		case $(word code) in 200 | 206) [ -s "$run/first" ] && break ;; esac
		if lost "$code" || [ "$(date +%s)" -ge "$until" ]; then unavailable "$code" "$(reason)"; fi
		sleep 2
	done
	headers
	read -ra b <<<"$(od -An -v -tu1 -N32 -w32 "$run/first")"
}

# headers parses the headers of the last response, after redirects.
headers() {
	local name value length='' range='' etag='' modified=''
	while read -r name value; do
		value=${value%$'\r'}
		case ${name,,} in
		http/*) length='' range='' etag='' modified='' ;;
		content-length:) length=$value ;;
		content-range:) range=$value ;;
		etag:) etag=$value ;;
		last-modified:) modified=$value ;;
		esac
	done <"$run/headers"
	case $range in
	*/[0-9]*) total=${range##*/} ranges=yes ;;
	*) total=$length ranges='' ;;
	esac
	case $etag in
	'' | W/*) tag=$modified ;; # a weak ETag does not guarantee the same bytes
	*) tag=$etag ;;
	esac
}

# fetch prints the file. If the connection breaks or stalls, it resumes, provided that the file has not changed. Otherwise
# it returns 33 and the write restarts. The reason for a failure goes to $run/why.
fetch() {
	local at=0 nap=1 code got up condition=()
	up=$(date +%s)
	while :; do
		[ "$at" = 0 ] || [ -z "$tag" ] || condition=(-H "If-Range: $tag")
		code=0
		get -C "$at" "${condition[@]}" || code=$?
		got=$(word got)
		at=$((at + ${got:-0}))
		if [ "${got:-0}" -gt 0 ]; then up=$(date +%s) nap=1; fi
		case $code in
		0) [ -n "$total" ] && [ "$at" -lt "$total" ] || return 0 ;;
		23) return 23 ;; # the reader has exited and reports its own error
		33) code=33 ;;
		*) [ -n "$got" ] || code=33 ;; # curl was killed, so the offset is unknown
		esac
		if [ "$(word code)" = 416 ] || { [ "$at" -gt 0 ] && [ -z "$ranges" ]; }; then code=33; fi
		if [ "$code" = 33 ] || lost "$code" || [ $(($(date +%s) - up)) -ge "$patience" ]; then
			echo "$code $(reason)" >"$run/why"
			return "$code"
		fi
		echo "the link broke at byte $at of ${total:-an unknown number}: $(reason)" >&2
		sleep "$nap"
		nap=$((nap < 8 ? nap * 2 : 10))
	done
}

# sha256 prints the SHA-256 of its input. It prefers OpenSSL, which uses the CPU's SHA instructions.
sha256() { if command -v openssl >/dev/null; then openssl dgst -sha256 -r; else sha256sum; fi | cut -d ' ' -f 1; }

# keep FILE writes its input to FILE atomically.
keep() { cat >"$1.new" && mv "$1.new" "$1"; }

# kept FILE waits for keep and prints the file. bash does not wait for commands in >(…).
kept() {
	local i
	for ((i = 0; i < 200; i++)); do
		[ ! -s "$1" ] || break
		sleep 0.05
	done
	cat "$1"
}

# number FROM COUNT prints COUNT bytes of the file's header at offset FROM as a little-endian number.
number() {
	local i n=0
	for ((i = $2 - 1; i >= 0; i--)); do n=$((n * 256 + b[$1 + i])); done
	echo "$n"
}

# recognise checks that the file's magic number matches FORMAT. For zstd it also reads the image size and whether the
# frame ends with a checksum. Source: RFC 8878, section 3.1.1.
summed=''
recognise() {
	local magic flags at
	magic="${b[0]:-} ${b[1]:-} ${b[2]:-} ${b[3]:-} ${b[4]:-} ${b[5]:-}"
	case $format,$magic in
	zst,"40 181 47 253 "* | xz,"253 55 122 88 90 0" | gz,"31 139 "*) ;;
	zst,8?" 42 77 24 "* | zst,9?" 42 77 24 "*) return ;; # a skippable frame precedes the data
	raw,*) size=$total && return ;;
	*) fail 69 "$url is not a $format file (possibly an error page)" ;;
	esac
	[ "$format" = zst ] || return 0
	flags=${b[4]}
	at=$((5 + (flags >> 5 & 1 ? 0 : 1) + (0x4210 >> (flags & 3) * 4 & 15)))
	case $((flags >> 6)) in
	0) [ $((flags >> 5 & 1)) = 0 ] || size=${b[$at]} ;;
	1) size=$(($(number "$at" 2) + 256)) ;;
	2) size=$(number "$at" 4) ;;
	3) size=$(number "$at" 8) ;;
	esac
	if [ $((flags >> 2 & 1)) = 1 ] && [ -n "$size" ]; then summed=yes; fi
}

# ---- the disk ------------------------------------------------------------------------------------------------------

sectors() {
	local stat=()
	read -ra stat <"/sys/block/${disk#/dev/}/stat" || true
	echo "${stat[6]:-}"
} 2>/dev/null

# health prints the errors that the kernel and SMART report for the disk, if any.
health() {
	local name=${disk#/dev/}
	{
		dmesg | grep -E "(error|fail).*[ /]${name}[, :]|[ /]${name}[, :].*(error|fail)" | tail -n 1 || true
		smartctl -H "$disk" | grep -E 'FAILED|FAILING' || true
		nvme smart-log "$disk" | grep -E 'critical_warning *: *(0x)?0*[1-9a-f]' || true
	} 2>/dev/null | sed 's/^\[[^]]*\] //; s/^..*/ (&)/' | tr -d '\n'
}

# broken MESSAGE exits with a disk error.
broken() {
	[ "$(blockdev --getsize64 "$disk" || true)" = "$room" ] || fail 66 "disk $disk vanished while $now"
	fail 74 "$1$(health)"
}

# wipe erases signatures. It starts with the partitions, because a later partition at the same offset would expose the old
# file system or array.
wipe() {
	lsblk -nrpo NAME,TYPE "$disk" | tac | while read -r name type; do
		[ "$type" = part ] || [ "$name" = "$disk" ] || continue
		wipefs -a -f "$name" || exit 1
	done >/dev/null || return 1
	blank
}

# punch makes the image's range of the disk read as zero, so that zeroes need not be written. Unlike a discard, punching a
# hole guarantees zeroes. The kernel refuses it if the disk would have to write them.
punch() {
	local span=${size:-17179869184}
	span=$(((span + 4095) / 4096 * 4096))
	fallocate --punch-hole --offset 0 --length "$((span < room ? span : room))" "$disk" 2>/dev/null
}

unpack() {
	case $format in
	zst) zstd -dqc ;;
	xz) xz -dqc ;;
	gz) gzip -dqc ;;
	raw) cat ;;
	esac 2>"$run/unpack"
}

# hex prints its input in hexadecimal.
hex() { od -An -v -tx1; }

# digest prints the SHA-256 of its input and records its progress.
digest() { dd bs=256k status=progress 2>"$run/passed" | sha256; }

# digested copies its input to its output, hashes it and saves its last four bytes. If Perl is available, it replaces tee,
# tail and dd: its larger blocks cause fewer context switches, which matters on small machines.
digested() {
	if ! command -v perl >/dev/null; then
		tee >(digest | keep "$run/sum.$puts") >(tail -c 4 | hex | keep "$run/tail.$puts")
		return
	fi
	perl -e '
		open(my $sum, ">", $ARGV[0]) && open(my $log, ">", $ARGV[1]) && open(my $end, ">", $ARGV[2]) or die "$!\n";
		fcntl($_, 1031, 1 << 20) for *STDIN, *STDOUT, $sum; # F_SETPIPE_SZ
		my ($n, $said, $tail, $piece) = (0, 0, "");
		while (my $got = sysread(STDIN, $piece, 1 << 18) // die "$!\n") {
			for my $to (*STDOUT, $sum) {
				for (my $at = 0; $at < $got;) { $at += syswrite($to, $piece, $got - $at, $at) // die "$!\n" }
			}
			$n += $got;
			$tail = substr($tail . substr($piece, -4), -4);
			if (time != $said) { $said = time; syswrite($log, "$n bytes\n") }
		}
		syswrite($log, "$n bytes\n");
		syswrite($end, join(" ", "", unpack("(H2)*", $tail)) . "\n") // die "$!\n";
	' >(sha256 | keep "$run/sum.$puts") "$run/passed" "$run/tail.$puts"
}

# wide runs a command with a larger pipe buffer on stdout.
wide() {
	if command -v perl >/dev/null; then perl -e 'fcntl(STDOUT, 1031, 1 << 20); exec @ARGV or die' "$@"; else "$@"; fi
}

# zstd is faster without its I/O threads. Older versions lack the option.
plain=()
! zstd --no-asyncio -V >/dev/null 2>&1 || plain=(--no-asyncio)

puts=0
put() {
	puts=$((puts + 1))
	rm -f "$run"/why "$run"/sum.* "$run"/tail.* "$run"/crc.* "$run"/unpack "$run"/dd "$run"/passed
	if [ "$way,$format" = sparse,zst ] && [ -n "$summed" ]; then
		fetch | digested | zstd "${plain[@]}" -dqf --sparse -o "$disk" 2>"$run/unpack" && sync "$disk" 2>>"$run/unpack"
		return
	fi
	fetch | digested | unpack | tee >(cksum | keep "$run/crc.$puts") |
		dd of="$disk" bs=1M iflag=fullblock oflag=direct conv="$([ "$way" = dense ] || echo sparse,)fsync,nocreat" status=progress 2>"$run/dd"
}

# gaveup exits with the reason that fetch recorded, if any.
gaveup() {
	local code=0 text=''
	[ ! -s "$run/why" ] || read -r code text <"$run/why"
	[ "$code" = 0 ] || unavailable "$code" "$text"
	fail 69 "image $url cannot be downloaded"
}

# write runs put, and retries if the download has to restart from the beginning.
write() {
	local code text
	while ! put; do
		code=0 text=''
		[ ! -s "$run/why" ] || read -r code text <"$run/why"
		if [ "$code" = 33 ] && [ "$restarts" -lt 5 ]; then
			restarts=$((restarts + 1))
			echo "restarting the download: $text" >&2
			phase writing
			continue
		fi
		[ "$code" = 0 ] || unavailable "$code" "$text"
		text=$(cat "$run/unpack" "$run/dd" 2>/dev/null | tr '\r' '\n' | grep -v -E '^$|records (in|out)$|bytes.* copied' | tail -n 1) || true
		case $text in
		*"o space left"*) fail 75 "the image is larger than disk $disk, which has $room bytes" ;;
		*"nput/output error"* | *"o such device"* | *"cannot write"* | *"rror writing"* | *"rite error"*) broken "writing to disk $disk failed: $text" ;;
		esac
		[ -b "$disk" ] || broken "$text"
		fail 65 "$url cannot be unpacked: ${text:-it is truncated}"
	done
	# Opening a disk that has just vanished creates a regular file of that name, in memory.
	[ -b "$disk" ] || { rm -f "$disk" && broken ''; }
}

# back N prints the first N bytes of the disk. Direct reads bypass the cache. A final partial MiB cannot be read directly,
# so the cache is flushed first.
back() {
	local mib=$(($1 / 1048576)) rest=$(($1 % 1048576))
	blockdev --flushbufs "$disk"
	wide dd if="$disk" bs=1M count="$mib" iflag=direct status=progress 2>"$run/dd"
	[ "$rest" = 0 ] || dd if="$disk" bs=1M skip="$mib" count="$rest" iflag=count_bytes status=none 2>>"$run/dd"
}

# holds reports whether the disk reads back the whole image. It compares with the image's own zstd checksum, or with a
# checksum taken during the write.
holds() {
	local want got
	if [ "$way,$format" = sparse,zst ] && [ -n "$summed" ]; then
		want=$(kept "$run/tail.$puts")
		got=$(back "$size" | zstd "${plain[@]}" -q -c --check --fast=100 | tail -c 4 | hex)
	else
		want=$(kept "$run/crc.$puts")
		size=${want#* }
		[ "$size" -gt 0 ] || fail 69 "image $url is empty"
		got=$(back "$size" | cksum)
	fi
	[ "$got" = "$want" ]
}

# ---- main ----------------------------------------------------------------------------------------------------------

phase checking
[ -b "$disk" ] || fail 66 "there is no disk $disk"
room=$(blockdev --getsize64 "$disk")
case $(uname -m) in x86_64) ours=amd64 theirs='arm64 aarch64' ;; aarch64) ours=arm64 theirs='amd64 x86_64' ;; *) ours='' theirs='' ;; esac
file=${url%%\?*}
for other in $theirs; do
	case ${file##*/} in *"$other"*) fail 76 "image $url is for $other, this machine is $ours" ;; esac
done
look
recognise
[ -z "$size" ] || [ "$size" -le "$room" ] || fail 75 "the image has $size bytes, disk $disk has $room"

if [ -n "$sum" ]; then
	got=$(fetch | digest) || gaveup
	[ "$got" = "$sum" ] || fail 65 "image $url has checksum $got, expected $sum"
fi

# To cancel, the manager creates this file and then reads the phase. If wiping has not begun, no data will be lost.
phase wiping
if [ -e "$run/off.$token" ]; then
	now=stopped
	fail 79 "it was cancelled"
fi
fate=''
bash "$where/release-disk.sh" "$disk" >/dev/null 2>&1 || true # the next line reports a disk that is still busy
wipe || fail 71 "disk $disk is still in use: $(lsblk -nro NAME,TYPE "$disk" | tr '\n' ' ')"
touched=yes fate='; what the disk held is gone, and nothing on it boots'
if punch; then way=sparse; else way=dense; fi
start=$(sectors)

while :; do
	phase writing
	write
	digest=$(kept "$run/sum.$puts")
	[ -z "$sum" ] || [ "$digest" = "$sum" ] || fail 65 "image $url has checksum $digest, expected $sum"
	phase verifying
	if holds; then break; fi
	# A disk may wrongly claim that a range reads as zero. In that case, write every byte.
	[ "$way" = sparse ] || broken "disk $disk does not hold what was written to it"
	echo "disk $disk does not hold what was written to it: once more, with every zero" >&2
	way=dense
done
loader=$(bash "$where/boot-loader.sh" "$disk") || loader=''
if [ -n "$ours" ] && [ -n "$loader" ] && [[ " $loader " != *" $ours "* ]]; then
	fail 76 "image $url boots on $loader, this machine is $ours"
fi
blockdev --rereadpt "$disk" >/dev/null 2>&1 || true
sync
end=$(sectors)

touched=
phase written

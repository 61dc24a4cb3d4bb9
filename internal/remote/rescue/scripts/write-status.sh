#!/usr/bin/env bash
# Prints how write-image.sh stands: whether it runs, its state, how far it came, and the end of its log. It checks the
# lock before the state, so a write that ends in between appears to be running, never killed. It is polled every few
# seconds on a busy machine, so it starts few processes.
run=/run/talos-manager disk=''

# copied FILE prints the last byte count in dd's progress output.
copied() {
	local text=''
	if [ -f "$1" ]; then text=$(tail -c 200 "$1"); fi
	case $text in *" bytes"*) text=${text%" bytes"*} ;; *) text='' ;; esac
	echo "${text##*[!0-9]}"
}

if [ ! -e "$run/lock" ] || flock -n "$run/lock" true; then running=no; else running=yes; fi
if [ -f "$run/state" ]; then
	while read -r line; do
		echo "$line"
		case $line in disk=/dev/*) disk=${line#disk=/dev/} ;; esac
	done <"$run/state"
fi
echo "running=$running"
echo "time=$(date +%s)"
printf 'passed=' && copied "$run/passed"
printf 'copied=' && copied "$run/dd"
if [ -n "$disk" ]; then
	read -ra stat <"/sys/block/$disk/stat"
	echo "sectors=${stat[6]:-}"
fi 2>/dev/null
echo log=
if [ -f "$run/log" ]; then tail -c 2000 "$run/log"; fi
exit 0

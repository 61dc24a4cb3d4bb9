#!/bin/sh
# Prints the directory for the databases and disks of tests: in memory, if there are 8 GiB and programs may run there.
# It must be the same in every run, because TMPDIR is part of the key of Go's test cache.
has_room() { [ "$(df -Pk /dev/shm | awk 'END { print $4 }')" -ge 8388608 ]; }
if [ -w /dev/shm ] && ! grep -q " /dev/shm .*noexec" /proc/mounts && has_room; then
	echo /dev/shm
else
	echo "${TMPDIR:-/tmp}"
fi

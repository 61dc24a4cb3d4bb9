#!/bin/sh
# The server's side of a move. It runs as root: server.sh STEP ID. Secrets arrive on stdin only.
#
# Each attempt prepares its files under names with its ID. Nothing uses them until "start" renames them. An ID begins with the
# owner, which stands for the data folder. Another owner's files may be handed over already, so they are never removed.
set -eu
umask 077
PATH=$PATH:/usr/sbin:/sbin
step=$1 id=$2
owner=${id%%-*}

program=/usr/bin/talos-manager
unit=/etc/systemd/system/talos-manager.service
env=/etc/talos-manager/env
# With DynamicUser, systemd keeps the folder here, gives it to the service's user, and links /var/lib/talos-manager to it.
data=/var/lib/private/talos-manager
staged=$data.move-$id
staged_program=$program.move-$id

fail() {
	echo "$*" >&2
	exit 1
}

has_package_unit() {
	[ -e /lib/systemd/system/talos-manager.service ] || [ -e /usr/lib/systemd/system/talos-manager.service ]
}

print_version() {
	"$1" version --client -o json | tr -d '\n' | sed 's/^/version=/'
	echo
}

# inspect prints facts as NAME=VALUE, and changes nothing.
inspect() {
	echo "system=$(uname -s)"
	echo "machine=$(uname -m)"
	[ -d /run/systemd/system ] || return 0
	echo "systemd=yes"
	for tool in tar awk sha256sum; do
		command -v $tool >/dev/null || echo "missing=$tool"
	done

	df -Pk /var/lib | awk 'NR == 2 { print "free-data=" $4 }'
	df -Pk /usr/bin | awk 'NR == 2 { print "free-program=" $4 }'
	echo "$SSH_CONNECTION" | awk '{ print "address=" $3 }'
	ip -o address show scope global 2>/dev/null | awk '{ sub("/.*", "", $4); print "address=" $4 }'
	cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | awk '$4 == "0A" { sub(".*:", "", $2); print "port=" $2 }' # 0A: listening

	for folder in /var/lib/talos-manager $data; do
		[ -z "$(ls -A "$folder/" 2>/dev/null)" ] || echo "taken=$folder is not empty"
	done
	for folder in "$data".move-*; do
		case $folder in
		"$data.move-$owner"-*) ;;
		*) [ ! -e "$folder" ] || echo "taken=$folder is from the move of another data folder" ;;
		esac
	done
	if grep -qs '^[[:space:]]*[A-Za-z_]' $env; then echo "taken=$env has settings"; fi
	if systemctl -q is-active talos-manager || systemctl -q is-enabled talos-manager; then
		echo "taken=the service talos-manager is running or enabled"
	fi 2>/dev/null
	[ ! -e $unit ] || echo "unit=$(sha256sum <$unit | cut -d ' ' -f 1)"
	[ ! -x $program ] || print_version $program
}

# discard removes what the owner's attempts have prepared.
discard() {
	rm -rf "$data.move-$owner"-* "$program.move-$owner"-*
}

# receive_program reads the program from stdin, and prints its version.
receive_program() {
	discard
	cat >"$staged_program"
	chmod 755 "$staged_program"
	print_version "$staged_program"
}

# receive_data reads a tar archive from stdin, and restores the database in it. The restore checks the copy and the key.
receive_data() {
	rm -rf "$data.move-$owner"-*
	for folder in /var/lib/talos-manager $data; do
		[ -L "$folder" ] || [ ! -e "$folder" ] || rmdir "$folder"
	done
	mkdir -p "$staged"
	cd "$staged"
	tar -xf -

	[ -e "$staged_program" ] || staged_program=$program
	env -i TMPDIR="$staged" "$staged_program" backup restore --data-dir data backup.db >/dev/null
	rm backup.db
	grep -s '^#' $env >environment || true # keeps the comments of the package's file
	cat settings >>environment
	echo "$id" >data/move-id
	sync
}

# start puts the prepared files in place and starts the manager. It can be repeated after an interruption at any line.
start() {
	if [ -e "$staged/data/move-id" ]; then
		mv -T "$staged/data" $data # fails if another manager's data has appeared
	fi
	[ "$(cat $data/move-id 2>/dev/null)" = "$id" ] || fail "the copy that was sent is not in $data, or was moved back"

	if [ -e "$staged/environment" ]; then
		[ ! -e "$staged_program" ] || mv "$staged_program" $program
		has_package_unit || install -m 644 "$staged/unit" $unit
		install -D -m 600 "$staged/environment" $env
		sync
		rm "$staged/environment"
	fi
	rm -rf "$staged"
	systemctl daemon-reload
	systemctl -q enable talos-manager
	systemctl start talos-manager
}

# settings prints the settings that the flags of a move decide.
settings() {
	sed -nE 's/^[[:space:]]*(HOST|LISTEN|ACME_EMAIL)[[:space:]]*=/\1=/p' $env
}

report() {
	echo "state=$(systemctl is-active talos-manager)"
	journalctl -q -u talos-manager -n 300 -o cat | grep -E 'level=ERROR|"level":"ERROR"|^error: |^hint: |Failed' | sed 's/^/log=/'
}

case $step in
inspect) inspect ;;
receive-program) receive_program ;;
receive-data) receive_data ;;
discard) discard ;;
start) start ;;
settings) settings ;;
report) report ;;
*) fail "there is no step $step" ;;
esac
echo "done=$step"

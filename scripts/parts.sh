# shellcheck shell=bash
# Sourced by the scripts that build parts for tests. A part is a directory that depends only on its input files. It is cached for the user
# under their checksum, so that a new clone does not build it again.

parts_cache=${XDG_CACHE_HOME:-$HOME/.cache}/talos-manager

# use_cached LINK INPUT...: points LINK at the cached part for these inputs. If there is none, it fails; the caller then builds the part in
# the empty directory $out and calls cache_output.
use_cached() {
	link=$1 part=$(basename "$1")
	shift
	local sum
	sum=$(cat "${BASH_SOURCE[0]}" "$@" | sha256sum)
	entry=$parts_cache/$part-${sum%% *}
	if [ -d "$entry" ]; then
		touch "$entry"
		link_entry
		return 0
	fi
	echo "build $part"
	mkdir -p "$parts_cache"
	out=$(mktemp -d "$entry.XXXXXX")
	return 1
}

# cache_output moves $out into the cache, and deletes entries that were not used for a month.
cache_output() {
	chmod 755 "$out"
	mv -T "$out" "$entry" 2>/dev/null || rm -rf "$out" # a concurrent build finished first
	link_entry
	find "$parts_cache" -mindepth 1 -maxdepth 1 -mtime +30 -exec rm -rf {} +
}

# fetch_conda PACKAGE SHA256 PROGRAM...: puts programs from a package of conda-forge into $out.
fetch_conda() {
	local package=$1 sum=$2
	shift 2
	curl --fail --silent --show-error --location --retry 3 --output "$out/package" \
		"https://conda.anaconda.org/conda-forge/linux-64/$package.conda"
	sha256sum --check --quiet <<<"$sum  $out/package"
	unzip -p "$out/package" "pkg-$package.tar.zst" | tar --extract --zstd --directory "$out" --strip-components 1 "${@/#/bin/}"
	rm "$out/package"
}

link_entry() {
	[ "$(readlink "$link")" = "$entry" ] && return
	mkdir -p "$(dirname "$link")"
	rm -rf "$link"
	ln -s "$entry" "$link"
}

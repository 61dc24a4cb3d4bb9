#!/usr/bin/env bash
# make check: lints and tests the packages that differ from HEAD, then tests their importers, the nearest first. It stops after a minute
# and lists the packages that it did not reach; make test runs them all.
set -euo pipefail
cd "$(dirname "$0")/.."

seconds=${SECONDS_FOR_TESTS:-45}
mapfile -t files < <({ git diff --name-only HEAD; git ls-files --others --exclude-standard; } | sort -u)
if [ "${#files[@]}" -eq 0 ]; then
	echo "nothing differs from HEAD"
	exit 0
fi

# A file in a folder without Go files belongs to the nearest package above it.
changed=()
for file in "${files[@]}"; do
	case $file in tools/*) continue ;; go.mod | go.sum) changed+=(./...) ;; esac
	dir=$(dirname "$file")
	while [ "$dir" != . ] && ! compgen -G "$dir/*.go" >/dev/null; do dir=$(dirname "$dir"); done
	[ "$dir" = . ] || changed+=("./$dir")
done

# importers prints the changed packages, then their importers, their tests included, in order of distance.
importers() {
	[ $# -gt 0 ] || return 0
	# shellcheck disable=SC2016 # templates
	{ go list "$@" | sort -u && echo && go list -f '{{$p := .ImportPath}}{{range .Imports}}{{$p}} {{.}}
{{end}}{{range .TestImports}}{{$p}} {{.}}
{{end}}{{range .XTestImports}}{{$p}} {{.}}
{{end}}' ./...; } | awk '
		NF == 1 { print; seen[$1] = 1; wave[n++] = $1 }
		NF == 2 { by[$2] = by[$2] " " $1 }
		END { for (i = 0; i < n; i++) { k = split(by[wave[i]], ps, " "); for (j = 1; j <= k; j++) if (!(ps[j] in seen)) { seen[ps[j]] = 1; wave[n++] = ps[j]; print ps[j] } } }'
}
# shellcheck source=scripts/quick.sh
. scripts/quick.sh
mapfile -t packages < <(importers "${changed[@]}")
bash scripts/lint.sh "${changed[@]}"

left=()
for package in "${packages[@]}"; do
	rest=$((seconds - SECONDS))
	if [ "$rest" -le 0 ]; then
		left+=("${package#*/*/*/}")
		continue
	fi
	status=0
	timeout --foreground "$rest" go test -vet=off "$package" || status=$?
	case $status in
	0) ;;
	124) left+=("${package#*/*/*/}") ;;
	*) exit "$status" ;;
	esac
done
[ "${#left[@]}" -eq 0 ] || echo "not tested, or not to the end, in this minute: ${left[*]}"

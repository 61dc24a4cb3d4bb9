// Command kubenames reads the Go sources of Kubernetes and writes the table of the flags, feature gates and admission plugins that each
// minor has, and of the flags of etcd. It gets the sources with "go mod download" and compiles none of them.
//
//	kubenames FILE...
package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
)

// releases lists one release of each minor that a supported Talos runs. Use late ones, because patch releases sometimes add a gate.
var releases = []release{
	{24, 17}, {25, 16}, {26, 15}, {27, 16}, {28, 15}, {29, 15}, {30, 14}, {31, 14}, {32, 13}, {33, 13}, {34, 4}, {35, 12}, {36, 8}, {37, 3},
}

type release struct{ minor, patch int }

const header = `# Written by tools/kubenames from the sources of Kubernetes and etcd. Do not edit.
# KIND NAME FIRST LAST [TYPE OF A FLAG | STAGE DEFAULT LOCK [NEEDED GATES]]
# KIND is gate, plugin, or the program that has a flag. FIRST and LAST are minors of Kubernetes 1 or etcd 3.
`

// entry is a flag, gate or plugin of a release. details holds the type of a flag or the state of a gate.
type entry struct{ kind, name, details string }

// row is an entry and the range of minors that have it.
type row struct {
	entry
	first, last int
}

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: kubenames FILE...")
		os.Exit(2)
	}
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "kubenames:", err)
		os.Exit(1)
	}
}

func run(files []string) error {
	kubernetes, err := collectRows(releases, readKubernetes)
	if err != nil {
		return fmt.Errorf("read Kubernetes: %w", err)
	}
	etcd, err := collectRows(etcdReleases, readEtcd)
	if err != nil {
		return fmt.Errorf("read etcd: %w", err)
	}

	rows := slices.Concat(kubernetes, etcd)
	slices.SortStableFunc(rows, func(a, b *row) int { return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.name, b.name)) })
	text := []byte(header)
	for _, r := range rows {
		text = fmt.Appendln(text, strings.TrimSpace(fmt.Sprintln(r.kind, r.name, r.first, r.last, r.details)))
	}
	for _, file := range files {
		if err := os.WriteFile(file, text, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// collectRows reads successive minors and merges the entries that stay the same.
func collectRows(releases []release, read func(release) ([]entry, error)) (rows []*row, err error) {
	latest := map[entry]*row{}
	for _, r := range releases {
		entries, err := read(r)
		if err != nil {
			return nil, fmt.Errorf("minor %d: %w", r.minor, err)
		}
		for _, e := range entries {
			if latest[e] == nil || latest[e].last < r.minor-1 {
				latest[e] = &row{entry: e, first: r.minor}
				rows = append(rows, latest[e])
			}
			latest[e].last = r.minor
		}
	}
	return rows, nil
}

func readKubernetes(r release) ([]entry, error) {
	s, err := downloadSource(r, kubernetesModules(r)...)
	if err != nil {
		return nil, err
	}
	all := slices.Concat(s.gateEntries(), s.pluginEntries())
	for _, program := range slices.Sorted(maps.Keys(commandConstructors)) {
		all = append(all, s.flagEntries(program)...)
	}
	return all, s.err
}

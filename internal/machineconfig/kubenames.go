package machineconfig

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// kubeNamesText is written by tools/kubenames; its header explains the columns.
//
//go:embed kubenames.txt
var kubeNamesText string

// The kinds of names besides flags, whose kind is the name of their program.
const (
	gateKind   = "gate"
	pluginKind = "plugin"
)

// lifespan is a range of minors of Kubernetes or etcd in which a flag, a feature gate or an admission plugin exists unchanged.
type lifespan struct {
	first, last int
	valueType   string // of a flag: bool, int, uint, float or duration; "" for any other

	// Only gates have the rest.
	stage      string // alpha, beta, ga or deprecated
	on, locked bool
	needs      []string // gates that must be on if this one is
}

// nameTable has the lifespans of all names of one kind, oldest first.
type nameTable map[string][]lifespan

// kubeNames has a table for each kind.
var kubeNames = sync.OnceValue(func() map[string]nameTable {
	all := map[string]nameTable{}
	for line := range strings.Lines(kubeNamesText) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		f := strings.Fields(strings.ReplaceAll(line, ",", " "))
		kind, name := f[0], f[1]
		var l lifespan
		l.first, _ = strconv.Atoi(f[2])
		l.last, _ = strconv.Atoi(f[3])
		if kind == gateKind {
			l.stage, l.on, l.locked, l.needs = f[4], f[5] == "true", f[6] == "locked", f[7:]
		} else if len(f) > 4 {
			l.valueType = f[4]
		}
		if all[kind] == nil {
			all[kind] = nameTable{}
		}
		all[kind][name] = append(all[kind][name], l)
	}
	return all
})

// knownMinor reports whether the tables cover a minor of Kubernetes.
func knownMinor(minor int) bool { return kubeNames()[fleet.Kubelet].has("help", minor) }

func (t nameTable) at(name string, minor int) (lifespan, bool) {
	for _, l := range t[name] {
		if l.first <= minor && minor <= l.last {
			return l, true
		}
	}
	return lifespan{}, false
}

func (t nameTable) has(name string, minor int) bool {
	_, ok := t.at(name, minor)
	return ok
}

// names lists what a minor has, sorted.
func (t nameTable) names(minor int) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t)), func(name string) bool { return !t.has(name, minor) })
}

// checkValue says why a flag cannot take a value, and what to write instead; "" if it can.
func (t nameTable) checkValue(name, value string, minor int) (why, instead string) {
	var err error
	var want string
	switch l, _ := t.at(name, minor); l.valueType {
	case "bool":
		_, err = strconv.ParseBool(value)
		want, instead = "a boolean", `write "true" or "false"`
	case "int":
		_, err = strconv.ParseInt(value, 0, 64)
		want, instead = "a whole number", "write digits only, without a unit"
	case "uint":
		_, err = strconv.ParseUint(value, 0, 64)
		want, instead = "a whole number from 0", "write digits only, without a unit"
	case "float":
		_, err = strconv.ParseFloat(value, 64)
		want, instead = "a number", "write it with a point, and without a unit"
	case "duration":
		_, err = time.ParseDuration(value)
		want, instead = "a duration", "write it with the units h, m, s or ms, as in 1h30m"
	}
	if err == nil {
		return "", ""
	}
	return fmt.Sprintf("%q is not %s", value, want), instead
}

// product is Kubernetes or etcd, with its major version.
type product struct {
	name  string
	major int
}

var kubernetesV1, etcdV3 = product{"Kubernetes", 1}, product{"etcd", 3}

func (p product) version(minor int) string { return fmt.Sprintf("%s v%d.%d", p.name, p.major, minor) }

// explain says why a minor lacks a name, and what to write instead.
func (t nameTable) explain(name string, of product, minor int) (why, instead string) {
	for _, l := range slices.Backward(t[name]) {
		if l.last >= minor {
			continue
		}
		why = of.version(l.last+1) + " has removed it"
		if l.on && l.stage == "ga" {
			return why, "leave it out: the feature is on without it"
		}
		if stable := strings.TrimPrefix(name, "experimental-"); t.has(stable, minor) {
			return why, "write " + stable
		}
		return why, "leave it out"
	}
	if spans := t[name]; len(spans) > 0 {
		version := of.version(spans[0].first)
		return "it only comes with " + version, "leave it out now, and add it after the upgrade to " + version
	}
	if bare := strings.TrimLeft(name, "-"); bare != name && t.has(bare, minor) {
		return "Talos adds the dashes itself", "write " + bare
	}
	if near := fleet.SimilarWords(name, t.names(minor)); len(near) > 0 {
		return of.name + " does not know it", "write " + strings.Join(near, " or ")
	}
	return of.name + " does not know it", "leave it out"
}

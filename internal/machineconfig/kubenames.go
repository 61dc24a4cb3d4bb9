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

// Kinds of names other than flags. The kind of a flag is the name of its program.
const (
	gateKind   = "gate"
	pluginKind = "plugin"
)

// nameSpec describes a flag, feature gate or admission plugin over a range of Kubernetes or etcd minor versions in which it does
// not change.
type nameSpec struct {
	first, last int
	valueType   string // flags only: bool, int, uint, float, duration, or "" for others

	// The remaining fields apply only to gates.
	stage           string // alpha, beta, ga or deprecated
	enabled, locked bool
	dependsOn       []string // gates that must be enabled with this gate
}

// nameTable maps each name of one kind to its specs, oldest first.
type nameTable map[string][]nameSpec

// kubeNames returns the table of each kind.
var kubeNames = sync.OnceValue(func() map[string]nameTable {
	all := map[string]nameTable{}
	for line := range strings.Lines(kubeNamesText) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		f := strings.Fields(strings.ReplaceAll(line, ",", " "))
		kind, name := f[0], f[1]
		var l nameSpec
		l.first, _ = strconv.Atoi(f[2])
		l.last, _ = strconv.Atoi(f[3])
		if kind == gateKind {
			l.stage, l.enabled, l.locked, l.dependsOn = f[4], f[5] == "true", f[6] == "locked", f[7:]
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

// isKnownMinor reports whether the tables cover a Kubernetes minor version.
func isKnownMinor(minor int) bool { return kubeNames()[fleet.Kubelet].has("help", minor) }

func (t nameTable) lookup(name string, minor int) (nameSpec, bool) {
	for _, spec := range t[name] {
		if spec.first <= minor && minor <= spec.last {
			return spec, true
		}
	}
	return nameSpec{}, false
}

func (t nameTable) has(name string, minor int) bool {
	_, ok := t.lookup(name, minor)
	return ok
}

// names returns the sorted names that exist in a minor version.
func (t nameTable) names(minor int) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t)), func(name string) bool { return !t.has(name, minor) })
}

// checkValue returns why a flag rejects a value and how to fix it, or empty strings.
func (t nameTable) checkValue(name, value string, minor int) (reason, hint fleet.Message) {
	var err error
	var want fleet.Message
	switch spec, _ := t.lookup(name, minor); spec.valueType {
	case "bool":
		_, err = strconv.ParseBool(value)
		want, hint = "a boolean", `use "true" or "false"`
	case "int":
		_, err = strconv.ParseInt(value, 0, 64)
		want, hint = "an integer", "use digits only, without a unit"
	case "uint":
		_, err = strconv.ParseUint(value, 0, 64)
		want, hint = "a non-negative integer", "use digits only, without a unit"
	case "float":
		_, err = strconv.ParseFloat(value, 64)
		want, hint = "a number", "use a decimal point and no unit"
	case "duration":
		_, err = time.ParseDuration(value)
		want, hint = "a duration", "use the units h, m, s or ms, as in 1h30m"
	}
	if err == nil {
		return "", ""
	}
	return fleet.Messagef("%q is not %s", value, want), hint
}

// product is Kubernetes or etcd, with its major version.
type product struct {
	name  string
	major int
}

var kubernetesV1, etcdV3 = product{"Kubernetes", 1}, product{"etcd", 3}

func (p product) version(minor int) string { return fmt.Sprintf("%s v%d.%d", p.name, p.major, minor) }

// explainMissing returns why a minor version lacks a name and what to use instead.
func (t nameTable) explainMissing(name string, prod product, minor int) (reason, hint fleet.Message) {
	for _, spec := range slices.Backward(t[name]) {
		if spec.last >= minor {
			continue
		}
		reason = fleet.Messagef("removed in %s", prod.version(spec.last+1))
		if spec.enabled && spec.stage == "ga" {
			return reason, "remove it: the feature is already enabled"
		}
		if stable := strings.TrimPrefix(name, "experimental-"); t.has(stable, minor) {
			return reason, fleet.Messagef("use %s", stable)
		}
		return reason, "remove it"
	}
	if spans := t[name]; len(spans) > 0 {
		version := prod.version(spans[0].first)
		return fleet.Messagef("requires %s", version), fleet.Messagef("remove it until you upgrade to %s", version)
	}
	if bare := strings.TrimLeft(name, "-"); bare != name && t.has(bare, minor) {
		return "Talos adds the dashes itself", fleet.Messagef("use %s", bare)
	}
	if near := fleet.SimilarWords(name, t.names(minor)); len(near) > 0 {
		return fleet.Messagef("unknown to %s", prod.name), fleet.Messagef("use %s", strings.Join(near, " or "))
	}
	return fleet.Messagef("unknown to %s", prod.name), "remove it"
}

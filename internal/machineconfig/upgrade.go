package machineconfig

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// NextUpgrade picks from releases the next Talos version on the way from current to target; an empty target means the newest.
// Siderolabs test upgrades only between consecutive minor versions, and recommend the last release of each.
func NextUpgrade(current, target string, releases []string) (string, error) {
	from, err := fleet.ParseVersion(current)
	if err != nil {
		return "", checkVersionFormats(current, DefaultKubernetes())
	}
	if target != "" {
		if err := CheckTalosVersion(target); err != nil {
			return "", err
		}
		switch wanted, err := fleet.ParseVersion(target); {
		case err != nil:
			return "", err
		case wanted.Major == from.Major && wanted.Minor <= from.Minor+1:
			return wanted.String(), nil // the spelling that nodes report
		}
	}

	var next fleet.Version
	for _, text := range releases {
		v, err := fleet.ParseVersion(text)
		supported := err == nil && v.IsStable() && !fleet.IsNewerMinor(text, NewestTalos())
		reachable := v.Major == from.Major && v.Minor <= from.Minor+1 && !v.Before(from)
		if supported && reachable && next.Before(v) {
			next = v
		}
	}
	if next.IsZero() {
		return "", fleet.Errorf(fleet.NotFound, "the Image Factory lists no release that Talos %s can be upgraded to", current)
	}
	return next.String(), nil
}

// UpgradeMinors returns the minor versions that an upgrade reaches, oldest first, such as "v1.13", "v1.14". For an upgrade
// within one minor version, it returns that version.
func UpgradeMinors(from, to string) []string {
	a, errA := fleet.ParseVersion(from)
	b, errB := fleet.ParseVersion(to)
	if errA != nil || errB != nil {
		return nil
	}
	all := []string{}
	for minor := min(a.Minor+1, b.Minor); minor <= b.Minor; minor++ {
		all = append(all, fmt.Sprintf("v%d.%d", b.Major, minor))
	}
	return all
}

// IncompatibilityReason returns why toTalos, newer or older, would reject a node's running config or fail to start part of it.
// It returns "" if the config is compatible. Results are cached, because a roll-out plan and each upgrade step check every node.
func IncompatibilityReason(config []byte, fromTalos, toTalos string) string {
	key := upgradeKey{sha256.Sum256(config), fromTalos, toTalos}
	if reason, ok := incompatibilityCache.get(key); ok {
		return reason
	}
	reason := findIncompatibility(config, fromTalos, toTalos)
	incompatibilityCache.put(key, reason, int64(len(reason))+entryOverhead)
	return reason
}

// InstallerRejectionReason returns why the installer of toTalos cannot parse a node's running config, or "" if it can. Talos
// passes the running config to the installer, not the config on disk (Upgrade in its lifecycle.go). For problems that only block
// the next boot, see IncompatibilityReason.
func InstallerRejectionReason(running []byte, fromTalos, toTalos string) string {
	if slices.ContainsFunc(schema.Lint(running, fromTalos), isError) { // the node runs this config, so our tables do not cover its build
		return ""
	}
	for _, f := range schema.Lint(running, toTalos) {
		if isError(f) {
			return f.Message
		}
	}
	return ""
}

type upgradeKey struct {
	config   Key
	from, to string
}

var incompatibilityCache = newLRU[upgradeKey, string](4 << 20)

func findIncompatibility(config []byte, from, to string) string {
	for _, f := range LintUpgrade(config, from, to, "") {
		if isError(f) {
			return f.Message
		}
	}
	c, err := loadConfig(config)
	if err != nil {
		return "" // the node runs this config
	}
	if why := ruleLimitReason(c, to); why != "" && ruleLimitReason(c, from) == "" {
		return why
	}
	before := startupProblems(c, from)
	for _, p := range startupProblems(c, to) {
		if !slices.Contains(before, p) {
			return p.text.String()
		}
	}
	return ""
}

// startupProblems reports settings that a Talos version accepts, but that prevent a service from starting.
func startupProblems(c config.Provider, talos string) []problem {
	all := argumentProblems(c, talos)
	if old := c.RawV1Alpha1(); old != nil && old.MachineConfig != nil {
		//lint:ignore SA1019 older configs have no other
		all = append(all, fileProblems(old.MachineConfig.MachineFiles, talos)...)
	}
	return all
}

// EtcdMinorFor returns the etcd minor version, such as "3.6", that ships with a Talos version. etcd cannot read data written by
// a later minor version. Source: DefaultEtcdVersion in pkg/machinery/constants of each Talos release.
func EtcdMinorFor(talosVersion string) string {
	switch {
	case fleet.IsNewerMinor("v1.11.0", talosVersion):
		return "3.5"
	case fleet.IsNewerMinor("v1.14.0", talosVersion):
		return "3.6"
	}
	return "3.7"
}

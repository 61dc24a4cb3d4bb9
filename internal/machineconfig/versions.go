package machineconfig

import (
	"errors"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/compatibility"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/gendata"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// NewestTalos returns the newest Talos version that this program supports: the version of its machinery library.
func NewestTalos() string { return gendata.VersionTag }

// DefaultKubernetes returns the default Kubernetes version of the newest Talos.
func DefaultKubernetes() string { return "v" + constants.DefaultKubernetesVersion }

// CheckVersions rejects a Kubernetes version that the Talos version does not support, according to Siderolabs' compatibility table.
func CheckVersions(talos, kubernetes string) error {
	if err := checkVersionFormats(talos, kubernetes); err != nil {
		return err
	}
	t, err := compatibility.ParseTalosVersion(&machine.VersionInfo{Tag: talos})
	if err != nil {
		return err
	}
	k, err := compatibility.ParseKubernetesVersion(strings.TrimPrefix(kubernetes, "v"))
	if err != nil {
		return err
	}
	if err := k.SupportedWith(t); err != nil {
		return fleet.Errorf(fleet.Invalid, "%w", err).WithHint("https://docs.siderolabs.com/talos lists the Kubernetes versions of each Talos release")
	}
	return nil
}

// CheckUpgradeTarget rejects target versions that nodes with the current versions cannot be upgraded to. Talos is upgraded
// first, so nextTalos must support both Kubernetes versions.
func CheckUpgradeTarget(talos, nextTalos, kubernetes, nextKubernetes string) error {
	if err := CheckTalosVersion(nextTalos); err != nil {
		return err
	}
	for _, k := range []string{kubernetes, nextKubernetes} {
		if err := CheckVersions(nextTalos, k); err != nil {
			return err
		}
	}

	for _, v := range []struct{ name, runs, next string }{{"Talos", talos, nextTalos}, {"Kubernetes", kubernetes, nextKubernetes}} {
		if fleet.IsNewerMinor(v.runs, v.next) {
			return fleet.Errorf(fleet.Invalid, "%s %s is older than the running %s", v.name, v.next, v.runs).WithHint("specify that version or a later one: nodes are never downgraded")
		}
	}
	from, _ := compatibility.ParseTalosVersion(&machine.VersionInfo{Tag: talos}) // both parse, as CheckVersions has verified
	to, _ := compatibility.ParseTalosVersion(&machine.VersionInfo{Tag: nextTalos})
	if err := to.UpgradeableFrom(from); err != nil {
		return fleet.Errorf(fleet.Invalid, "%w", err).WithHint("upgrade to an intermediate version first")
	}

	current, _ := parseContract(kubernetes) // Kubernetes versions parse like Talos versions
	if next, _ := parseContract(nextKubernetes); next.Minor > current.Minor+1 {
		return fleet.Errorf(fleet.Invalid, "Kubernetes %s cannot be upgraded directly to %s", kubernetes, nextKubernetes).WithHint("upgrade one minor version at a time: first to v1.%d", current.Minor+1)
	}
	return nil
}

// CheckForm rejects a config form that is unknown, or newer than the Talos version that must read it.
func CheckForm(form, talos string) error {
	if err := CheckTalosVersion(form); err != nil {
		return err
	}
	if fleet.IsNewerMinor(form, talos) {
		return fleet.Errorf(fleet.Invalid, "Talos %s does not support config version %s", talos, form).WithHint("upgrade all nodes first")
	}
	return nil
}

// CheckTalosVersion rejects a version that is invalid, or too old or too new for this program.
func CheckTalosVersion(version string) error {
	if err := checkVersionFormats(version, DefaultKubernetes()); err != nil {
		return err
	}
	if fleet.IsNewerMinor(version, NewestTalos()) {
		return fleet.Errorf(fleet.Invalid, "Talos %s is too new: this talos-manager supports up to %s", version, NewestTalos()).WithHint("install a newer talos-manager")
	}
	return nil
}

// CheckUpgrade rejects unsupported Talos versions, and a downgrade to an older minor version.
func CheckUpgrade(from, to string) error {
	if err := errors.Join(CheckTalosVersion(from), CheckTalosVersion(to)); err != nil {
		return err
	}
	if fleet.IsNewerMinor(from, to) {
		return fleet.Errorf(fleet.Invalid, "Talos %s is older than %s, the version before the upgrade", to, from).WithHint("specify the older one first")
	}
	return nil
}

// checkVersionFormats rejects versions that do not parse, and Talos versions before v1.6.
func checkVersionFormats(talos, kubernetes string) error {
	if _, err := compatibility.ParseTalosVersion(&machine.VersionInfo{Tag: talos}); err != nil {
		return fleet.Errorf(fleet.Invalid, "Talos version %q: %w", talos, err).WithHint("use a version like %s", NewestTalos())
	}
	if c, err := parseContract(talos); err != nil || !c.Greater(config.TalosVersion1_5) {
		return fleet.Errorf(fleet.Invalid, "Talos %s is too old: v1.6 or newer is required", talos).WithHint("upgrade it with talosctl first, one minor version at a time")
	}
	if _, err := compatibility.ParseKubernetesVersion(strings.TrimPrefix(kubernetes, "v")); err != nil {
		return fleet.Errorf(fleet.Invalid, "Kubernetes version %q: %w", kubernetes, err).WithHint("use a version like %s", DefaultKubernetes())
	}
	return nil
}

// MinTalosForKubernetes returns talos if it supports the Kubernetes version, and otherwise the first later minor version that
// does. The installer image in a machine config is often outdated.
func MinTalosForKubernetes(talos, kubernetes string) string {
	if CheckVersions(talos, kubernetes) == nil {
		return talos
	}
	for _, later := range slices.Backward(FormsUpTo(NewestTalos())) {
		if fleet.IsNewerMinor(later, talos) && CheckVersions(later, kubernetes) == nil {
			return later
		}
	}
	return talos
}

// FormsUpTo returns the config forms that a Talos version can run: the version itself, then one version for each older minor,
// newest first.
func FormsUpTo(talos string) []string {
	all := []string{talos}
	for _, line := range slices.Backward(defaultKubernetesVersions) {
		minor, _, _ := strings.Cut(line, " ")
		if fleet.IsNewerMinor(talos, minor) {
			all = append(all, minor+".0")
		}
	}
	return all
}

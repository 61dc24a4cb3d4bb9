// Package kubeschema checks the Kubernetes configuration files embedded in a machine config: for the kubelet, kube-scheduler,
// kube-proxy and kube-apiserver, and static pods.
//
// Talos accepts any YAML in these places. A controller decodes it later, and then the program validates it. The package repeats
// both steps: it compares the text with a table of fields by version, and applies the programs' rules for values. It reports
// only faults that follow from the config alone. It does not check the names of flags, feature gates and admission plugins.
package kubeschema

import (
	"cmp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Fault is an error or warning in an embedded file.
type Fault struct {
	Text    string // has no list indexes, so it is stable when other items are removed
	Hint    string
	Warning bool // the program starts but ignores the setting
}

// Unknown is a placeholder for a value that is not known yet. Keys and values that contain it are not checked.
const Unknown = "<unknown>"

// Check returns the faults of a config on the Talos version that will run it, sorted by text.
func Check(c config.Provider, talosVersion string) []Fault {
	version, err := fleet.ParseVersion(talosVersion)
	if err != nil || c.Machine() == nil {
		return nil
	}

	k := &checker{config: c, talos: version.Release()}
	k.checkKubelet()
	k.checkCredentialProviders()
	k.checkStaticPods()
	if c.Machine().Type().IsControlPlane() && c.Cluster() != nil {
		k.checkScheduler()
		k.checkProxy()
		k.checkAPIServer()
	}

	slices.SortStableFunc(k.faults, func(a, b Fault) int { return strings.Compare(a.Text, b.Text) })
	return slices.Compact(k.faults)
}

type checker struct {
	config config.Provider
	talos  fleet.Version
	faults []Fault
}

// talosToKubeMinorOffset is the difference between a Talos minor version and the k8s.io modules in its go.mod: Talos v1.6 uses
// v0.29, and v1.14 uses v0.37.
const talosToKubeMinorOffset = 23

// firstTalosWith returns the first Talos release that uses the modules of a Kubernetes minor version.
func firstTalosWith(minor int) fleet.Version {
	if minor == 36 { // v1.13.0 shipped with v0.35
		return fleet.Version{Major: 1, Minor: 13, Patch: 1}
	}
	return fleet.Version{Major: 1, Minor: uint64(minor - talosToKubeMinorOffset)}
}

// talosDecoder returns a decoder with the Kubernetes types built into Talos.
func (ck *checker) talosDecoder(failure string) decoder {
	minor := int(ck.talos.Minor) + talosToKubeMinorOffset
	if ck.talos.Before(firstTalosWith(minor)) {
		minor--
	}
	return decoder{program: talosProgram, minor: minor, onWrongType: failure}
}

// programDecoder returns a decoder for a Kubernetes component at the version of its image.
func (ck *checker) programDecoder(program, image string, failure string) decoder {
	return decoder{program: program, minor: cmp.Or(imageMinor(image), int(ck.talos.Minor)+talosToKubeMinorOffset), onWrongType: failure}
}

// imageMinor returns the minor version in an image tag, or 0.
func imageMinor(image string) int {
	image, _, _ = strings.Cut(image, "@")
	version, err := fleet.ParseVersion(image[strings.LastIndex(image, ":")+1:])
	if err != nil || version.Major != 1 {
		return 0
	}
	return int(version.Minor)
}

// newFile returns the root value of a file. failure is the consequence of a value that the program rejects.
func (ck *checker) newFile(subject string, content map[string]any, failure string) value {
	return value{file: &file{checker: ck, subject: subject, failure: failure}, raw: content}
}

// controlPlaneFailure is the consequence of a control plane file that Talos cannot decode. Talos starts the pods only after it
// has written all their files (controllers/k8s/render_config_static_pods.go).
const controlPlaneFailure = "Talos cannot parse it, so the control plane would not start on a new node or after a reboot"

func neverStartsMessage(program string) string { return program + " would fail to start" }

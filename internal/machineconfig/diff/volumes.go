package diff

import (
	"cmp"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// dataVolume is a volume other than STATE and EPHEMERAL that has its own document.
type dataVolume struct {
	kind, name string
	format     string // such as "xfs partition"
	encryption

	lossReason, fix string // why it would be lost, and how to change it safely
}

// lostDataVolumes returns the data volumes that a node would lose at its next boot with the new config. Added and removed
// volumes do not count.
//
// Talos opens a volume only with the settings it was created with: see "block dev type mismatch" and "filesystem type mismatch"
// in encrypt.go and format.go of internal/app/machined/pkg/controllers/block/internal/volumes. It would even encrypt over a raw
// volume whose data it does not recognize.
func lostDataVolumes(before, after []document) (lost []dataVolume) {
	next := listDataVolumes(after)
	for _, v := range listDataVolumes(before) {
		i := slices.IndexFunc(next, func(o dataVolume) bool { return o.kind == v.kind && o.name == v.name })
		if i < 0 {
			continue
		}
		target := next[i]
		if v.lossReason = v.cannotOpenReason(target.encryption); v.format != target.format {
			v.lossReason = "was created as " + v.format + ", not as " + target.format
		}
		if v.lossReason != "" {
			v.fix = v.migrationHint(target)
			lost = append(lost, v)
		}
	}
	return lost
}

// migrationHint explains how to change the volume to match target. `server encrypt` handles only STATE and EPHEMERAL.
func (v dataVolume) migrationHint(target dataVolume) string {
	switch {
	case v.format == target.format && v.mismatchReason(target.encryption) == "":
		return "add the new keys in free slots, reboot the node, then remove the old ones"
	case v.kind == volumeKind:
		return "reset and reinstall the server"
	}
	return "remove the volume from the machine config and apply it, wipe it with talosctl wipe disk, then add it again"
}

func listDataVolumes(docs []document) (all []dataVolume) {
	for _, d := range docs {
		v := dataVolume{kind: d.kind, name: d.name, format: "partition", encryption: parseEncryption(d.root.get("encryption"))}
		switch d.kind {
		case volumeKind:
			// Without provisioning, the other system volumes are directories in EPHEMERAL. A node rejects a switch between the two.
			if d.name == "STATE" || d.name == "EPHEMERAL" || d.name != "IMAGECACHE" && d.root.get("provisioning").isEmpty() {
				continue
			}
		case "UserVolumeConfig":
			if v.format = cmp.Or(d.root.get("volumeType").text(), v.format); v.format != "directory" {
				v.format = cmp.Or(d.root.get("filesystem").get("type").text(), "xfs") + " " + v.format
			}
		case "RawVolumeConfig", "SwapVolumeConfig":
		default:
			continue
		}
		all = append(all, v)
	}
	return all
}

func (v dataVolume) describeLoss() string {
	return v.kind + " " + v.name + " " + v.lossReason + ": the node would lose access to its data at the next boot (to change it: " + v.fix + ")"
}

func (v dataVolume) matchesDocument(d *yaml.Node) bool {
	return documentKind(d) == v.kind && yamlnode.Text(d, "name") == v.name
}

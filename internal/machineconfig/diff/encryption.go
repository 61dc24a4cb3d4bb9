package diff

import (
	"cmp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
)

// systemVolumes lists the system volumes that can be encrypted, and the consequence if a node cannot open them.
var systemVolumes = []struct{ name, then string }{
	{"STATE", "the node would not find its machine config at its next boot, and never come back"},
	{"EPHEMERAL", "at its next boot the node would not find its data, and Kubernetes would not start"},
}

// volumeLoss is a volume that a node could not open, with the consequence.
type volumeLoss struct{ volume, message string }

// findVolumeLosses returns the volumes that a running node is known to lose at its next boot with the new config.
//
// Talos encrypts a volume only when it creates it. It does not open an existing volume that differs from the config: see "block
// dev type mismatch" and "volume is encrypted, but no encryption config provided" in encrypt.go and format.go of
// internal/app/machined/pkg/controllers/block/internal/volumes. STATE holds the config itself, so Talos immediately stores its
// encryption settings outside the volume.
func findVolumeLosses(before, after []document) (all []volumeLoss) {
	oldEnc, newEnc := systemEncryption(before), systemEncryption(after)
	for _, v := range systemVolumes {
		if reason := oldEnc[v.name].cannotOpenReason(newEnc[v.name]); reason != "" {
			all = append(all, volumeLoss{v.name, v.name + " " + reason + ": " + v.then})
		}
	}
	for _, v := range lostDataVolumes(before, after) {
		all = append(all, volumeLoss{v.kind + " " + v.name, v.describeLoss()})
	}
	return all
}

// describeVolumeLosses returns why a running node would not survive its next boot with the new config, or "" if no reason is known.
func describeVolumeLosses(before, after []document) string {
	return joinLosses(findVolumeLosses(before, after))
}

func joinLosses(all []volumeLoss) string {
	parts := lists.Map(all, func(l volumeLoss) string { return l.message })
	return strings.Join(parts, "; ")
}

// encryption holds the encryption settings of a volume. provider is empty if it is not encrypted.
type encryption struct {
	provider, cipher string
	keys             *value
}

// cannotOpenReason returns why a volume encrypted with e cannot be opened with target, or "" if it can.
func (e encryption) cannotOpenReason(target encryption) string {
	if reason := e.mismatchReason(target); reason != "" || target.provider == "" {
		return reason
	}
	if !e.sharesKeyWith(target) {
		return "is encrypted with other keys, and none would remain to unlock it"
	}
	return ""
}

// mismatchReason returns why target cannot open the volume with any key, or "". Talos does not open a volume whose cipher
// differs from the config: see validateLUKS2JSONMetadata in github.com/siderolabs/go-blockdevice.
func (e encryption) mismatchReason(target encryption) string {
	switch {
	case e.provider == "" && target.provider == "":
		return ""
	case e.provider == "":
		return "is unencrypted on disk, and Talos does not encrypt existing volumes"
	case target.provider == "":
		return "is encrypted on disk, and no key would be configured to unlock it"
	case e.provider != target.provider:
		return "is encrypted by " + e.provider + ", not by " + target.provider
	case e.cipher != target.cipher:
		return "is encrypted with the cipher " + e.cipher + ", not with " + target.cipher
	}
	return ""
}

// sharesKeyWith reports whether at least one key is unchanged in target. Talos replaces the others after it opens the volume.
func (e encryption) sharesKeyWith(target encryption) bool {
	if e.keys == nil || target.keys == nil {
		return true // the keys are unknown
	}
	key := shapes()["VolumeConfig"].field("encryption").field("keys").field("")
	return slices.ContainsFunc(e.keys.items, func(a *value) bool {
		return slices.ContainsFunc(target.keys.items, func(b *value) bool { return equal(key, a, b) })
	})
}

// systemEncryption returns the encryption of each system volume, from its document or from the equivalent v1alpha1 field.
func systemEncryption(docs []document) map[string]encryption {
	out := map[string]encryption{}
	set := func(name string, section *value) {
		if e := parseEncryption(section); e.provider != "" {
			out[name] = e
		}
	}
	for _, d := range docs {
		switch d.kind {
		case v1alpha1Kind:
			old := d.root.get("machine").get("systemDiskEncryption")
			set("STATE", old.get("state"))
			set("EPHEMERAL", old.get("ephemeral"))
		case volumeKind:
			set(d.name, d.root.get("encryption"))
		}
	}
	return out
}

func parseEncryption(section *value) encryption {
	if section.isEmpty() {
		return encryption{}
	}
	return encryption{cmp.Or(section.get("provider").text(), "luks2"), cmp.Or(section.get("cipher").text(), "aes-xts-plain64"), section.get("keys")}
}

const volumeKind = "VolumeConfig"

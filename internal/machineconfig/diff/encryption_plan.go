package diff

import (
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// VolumeStatus describes how a node opened a system volume at its current boot.
type VolumeStatus struct {
	Reported   bool // the node reports this status, as Talos does since 1.8
	Encrypted  bool // the volume is encrypted on disk
	Slot       *int // slot of the key that opened it; reported since Talos 1.11
	KeysInSync bool // the disk has exactly the keys in the config
}

// EncryptionChange describes the work needed to encrypt a volume as a new config specifies.
type EncryptionChange struct {
	Volume         string // STATE or EPHEMERAL
	RecreateReason string // set if the volume must be deleted and recreated: "is on its disk without encryption, …"
	KeyChanges     int    // number of key changes, each with a reboot, needed to reach the new keys
	NewKeys        string // such as "nodeID in slot 0, kms in slot 1"; empty if unencrypted
}

// PlanEncryption returns the changes that bring a node's volumes from the encryption in have to the encryption in want. It omits
// volumes that need no change.
func PlanEncryption(have, want []byte, status map[string]VolumeStatus) (all []EncryptionChange, err error) {
	before, after, err := parseEncryptionPair(have, want)
	if err != nil {
		return nil, err
	}
	for _, v := range systemVolumes {
		oldEnc, newEnc, volumeStatus := before[v.name], after[v.name], status[v.name]
		change := EncryptionChange{Volume: v.name, RecreateReason: oldEnc.recreateReason(newEnc, volumeStatus), NewKeys: newEnc.describeKeys()}
		if change.RecreateReason == "" && newEnc.provider != "" {
			if change.KeyChanges, err = countKeyChanges(v.name, oldEnc.listKeys(), newEnc.listKeys(), volumeStatus); err != nil {
				return nil, err
			}
		}
		if change.RecreateReason != "" || change.KeyChanges > 0 {
			all = append(all, change)
		}
	}
	return all, nil
}

// NextKeyStep returns have with the keys of its volumes one step closer to want. Each step preserves a key that has opened the
// volume. dropsKey reports whether the step removes another key. Volumes that must be recreated are left unchanged.
func NextKeyStep(have, want []byte, status map[string]VolumeStatus) (config []byte, dropsKey bool, err error) {
	before, after, err := parseEncryptionPair(have, want)
	if err != nil {
		return nil, false, err
	}
	keySets := map[string][]volumeKey{}
	for _, v := range systemVolumes {
		oldEnc, newEnc, volumeStatus := before[v.name], after[v.name], status[v.name]
		if oldEnc.recreateReason(newEnc, volumeStatus) != "" || newEnc.provider == "" {
			continue
		}
		old := oldEnc.listKeys()
		if keySets[v.name], err = nextKeySet(v.name, old, newEnc.listKeys(), volumeStatus); err != nil {
			return nil, false, err
		}
		dropsKey = dropsKey || slices.ContainsFunc(old, func(k volumeKey) bool { return !k.isIn(keySets[v.name]) })
	}

	docs, err := copyEncryptionWhere(have, want, func(volume string) bool { return keySets[volume] != nil })
	if err != nil {
		return nil, false, err
	}
	for volume, keys := range keySets {
		setKeys(volume, docs, keys)
	}
	config, err = yamlnode.Encode(docs)
	return config, dropsKey, err
}

// WithEncryptionOf returns have with the disk encryption settings of want.
func WithEncryptionOf(have, want []byte) ([]byte, error) {
	docs, err := copyEncryptionWhere(have, want, func(string) bool { return true })
	if err != nil {
		return nil, err
	}
	return yamlnode.Encode(docs)
}

// copyEncryptionWhere returns the documents of config, with the encryption settings of source for the selected volumes.
func copyEncryptionWhere(config, source []byte, include func(volume string) bool) ([]*yaml.Node, error) {
	docs, err := parseNodes(config)
	if err != nil {
		return nil, err
	}
	from, err := parseNodes(source)
	for _, v := range systemVolumes {
		if include(v.name) {
			docs = copyEncryption(v.name, from, docs)
		}
	}
	return docs, err
}

func parseEncryptionPair(have, want []byte) (before, after map[string]encryption, err error) {
	a, err := buildTrees(have)
	if err != nil {
		return nil, nil, err
	}
	b, err := buildTrees(want)
	return systemEncryption(a), systemEncryption(b), err
}

// recreateReason returns why a volume must be recreated to match target, or "" if changing its keys is enough. The node's status
// overrides its config, which may be newer than the volume.
func (e encryption) recreateReason(target encryption, status VolumeStatus) string {
	if status.Reported && status.Encrypted != (e.provider != "") {
		if e.provider = ""; status.Encrypted {
			e.provider = target.provider
		}
	}
	return e.mismatchReason(target)
}

// volumeKey is an encryption key of a volume, with its slot.
type volumeKey struct {
	slot     int
	settings any // everything except the slot
	node     *yaml.Node
}

func (e encryption) listKeys() (all []volumeKey) {
	if e.keys == nil {
		return nil
	}
	for _, v := range e.keys.items {
		k := volumeKey{node: v.node}
		k.slot, _ = strconv.Atoi(v.get("slot").text())
		var settings map[string]any
		if err := v.node.Decode(&settings); err != nil {
			continue
		}
		delete(settings, "slot")
		k.settings = settings
		all = append(all, k)
	}
	return all
}

func (k volumeKey) sameSettings(o volumeKey) bool { return reflect.DeepEqual(k.settings, o.settings) }
func (k volumeKey) equal(o volumeKey) bool        { return k.slot == o.slot && k.sameSettings(o) }
func (k volumeKey) isIn(all []volumeKey) bool {
	return slices.ContainsFunc(all, k.equal)
}

// kind returns the type of the key, such as "nodeID".
func (k volumeKey) kind() string {
	settings, _ := k.settings.(map[string]any)
	for _, kind := range []string{"nodeID", "static", "kms", "tpm", "recovery"} {
		if _, ok := settings[kind]; ok {
			return kind
		}
	}
	return "another key"
}

// describeKeys lists the types and slots of the keys, without their secrets.
func (e encryption) describeKeys() string {
	var all []string
	for _, k := range e.listKeys() {
		all = append(all, k.kind()+" in slot "+strconv.Itoa(k.slot))
	}
	return strings.Join(all, ", ")
}

// workingKeys returns the keys that are certain to open the volume at the next boot.
func workingKeys(keys []volumeKey, status VolumeStatus) []volumeKey {
	if status.KeysInSync {
		return keys
	}
	return slices.DeleteFunc(slices.Clone(keys), func(k volumeKey) bool { return status.Slot == nil || *status.Slot != k.slot })
}

// nextKeySet returns the keys for the volume's next boot, on the way from have to want. Talos opens the volume with one of them
// and then updates the others to match the list.
func nextKeySet(volume string, have, want []volumeKey, status VolumeStatus) ([]volumeKey, error) {
	working := workingKeys(have, status)
	if len(working) == 0 {
		return nil, fleet.Errorf(fleet.Refused, "cannot determine which key unlocks volume %s", volume)
	}
	unblocked := slices.DeleteFunc(slices.Clone(want), func(k volumeKey) bool { return slices.ContainsFunc(have, k.isBlockedBy) })
	if slices.ContainsFunc(working, func(k volumeKey) bool { return k.isIn(want) }) {
		return unblocked, nil
	}

	// One working key must stay. Prefer a wanted key that is merely in another slot.
	anchor, moved := working[0], false
	if i := slices.IndexFunc(working, func(k volumeKey) bool { return slices.ContainsFunc(want, k.sameSettings) }); i >= 0 {
		anchor, moved = working[i], true
	}
	keys := []volumeKey{anchor}
	for _, k := range unblocked {
		if k.slot != anchor.slot {
			keys = append(keys, k)
		}
	}
	if len(keys) == 1 && !moved { // the wanted key's slot is taken, so park the key in a free slot
		k := want[0]
		k.slot = freeSlot(have)
		keys = append(keys, k)
	}
	return keys, nil
}

// isBlockedBy reports whether the slot of old must be emptied before k can use it. Talos keeps a key sealed by a KMS or TPM if a
// new key of the same type cannot unseal it (updateKey in its internal/pkg/encryption).
func (k volumeKey) isBlockedBy(old volumeKey) bool {
	kind := k.kind()
	return k.slot == old.slot && !k.sameSettings(old) && kind == old.kind() && (kind == "kms" || kind == "tpm")
}

func freeSlot(keys []volumeKey) int {
	slot := 0
	for slices.ContainsFunc(keys, func(k volumeKey) bool { return k.slot == slot }) {
		slot++
	}
	return slot
}

// countKeyChanges returns the number of steps from the keys in have to the keys in want.
func countKeyChanges(volume string, have, want []volumeKey, status VolumeStatus) (n int, err error) {
	for !sameKeys(have, want) {
		if have, err = nextKeySet(volume, have, want, status); err != nil {
			return n, err
		}
		n, status = n+1, VolumeStatus{KeysInSync: true}
	}
	return n, nil
}

func sameKeys(a, b []volumeKey) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(k volumeKey) bool { return !k.isIn(b) })
}

// setKeys replaces the keys of a volume in a config that already has its other encryption settings.
func setKeys(volume string, docs []*yaml.Node, keys []volumeKey) {
	list := &yaml.Node{Kind: yaml.SequenceNode}
	for _, k := range keys {
		n := *k.node
		n.Content = slices.Clone(n.Content)
		yamlnode.Set(&n, "slot", &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!int", Value: strconv.Itoa(k.slot)})
		list.Content = append(list.Content, &n)
	}
	for _, d := range docs {
		e := yamlnode.Get(d, "machine", "systemDiskEncryption", strings.ToLower(volume))
		if isVolumeDocument(d, volume) {
			e = yamlnode.Get(d, "encryption")
		}
		if e != nil {
			yamlnode.Set(e, "keys", list)
		}
	}
}

package diff_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// configWithKeys returns a config with the given keys for EPHEMERAL: "0:old" is static, "1:nodeID" is derived from the UUID, and
// "2:kms-a" is sealed by a KMS.
func configWithKeys(keys ...string) []byte {
	text := "version: v1alpha1\nmachine:\n  type: worker\n"
	if len(keys) == 0 {
		return []byte(text)
	}
	text += "---\napiVersion: v1alpha1\nkind: VolumeConfig\nname: EPHEMERAL\nencryption:\n  provider: luks2\n  keys:\n"
	for _, k := range keys {
		slot, keyType, _ := strings.Cut(k, ":")
		switch {
		case keyType == "nodeID":
			text += fmt.Sprintf("    - nodeID: {}\n      slot: %s\n", slot)
		case strings.HasPrefix(keyType, "kms"):
			text += fmt.Sprintf("    - kms: {endpoint: %s}\n      slot: %s\n", keyType, slot)
		default:
			text += fmt.Sprintf("    - static: {passphrase: %s}\n      slot: %s\n", keyType, slot)
		}
	}
	return []byte(text)
}

// At every boot of a key change, Talos can open the volume with a key that was already on the disk in the same slot.
func TestAKeyAlwaysOpensAVolume(t *testing.T) {
	for _, c := range []struct {
		have, want []string
		boots      int
	}{
		{[]string{"0:a"}, []string{"0:a", "1:b"}, 1},
		{[]string{"0:a", "1:b"}, []string{"1:b"}, 1},
		{[]string{"0:a"}, []string{"1:b"}, 2},
		{[]string{"0:a"}, []string{"0:b"}, 3},
		{[]string{"0:a", "1:b"}, []string{"0:b", "1:a"}, 2},
		{[]string{"0:a", "1:b"}, []string{"0:c", "1:d"}, 2},
		{[]string{"0:nodeID"}, []string{"3:nodeID"}, 2},
		{[]string{"5:nodeID", "0:a"}, []string{"0:b", "5:c", "6:d"}, 2},
		{[]string{"0:a"}, []string{"0:a"}, 0},
		{[]string{"0:kms-a"}, []string{"0:kms-b"}, 4},
		{[]string{"0:kms-a", "1:a"}, []string{"0:kms-b", "1:a"}, 2},
		{[]string{"0:kms-a"}, []string{"0:a"}, 3},
		{[]string{"0:kms-a", "1:kms-b"}, []string{"0:kms-b", "1:kms-a"}, 4},
	} {
		t.Run(strings.Join(c.have, " ")+" to "+strings.Join(c.want, " "), func(t *testing.T) {
			now, want, disk := configWithKeys(c.have...), configWithKeys(c.want...), c.have
			status := map[string]diff.VolumeStatus{"EPHEMERAL": {Reported: true, Encrypted: true, KeysInSync: true}}
			planned, err := diff.PlanEncryption(now, want, status)
			if err != nil {
				t.Fatal(err)
			}
			if keys := planned; c.boots > 0 && (len(keys) != 1 || keys[0].KeyChanges != c.boots || keys[0].RecreateReason != "") || c.boots == 0 && len(keys) > 0 {
				t.Fatalf("planned: %+v, want %d boots", planned, c.boots)
			}
			for range c.boots {
				next, _, err := diff.NextKeyStep(now, want, status)
				if err != nil {
					t.Fatal(err)
				}
				if reason, err := diff.FatalReason(now, now, next); err != nil || reason != "" {
					t.Fatalf("deadly: %s, %v\n%s", reason, err, next)
				}
				keys := keysInConfig(t, next)
				if !slices.ContainsFunc(keys, func(k string) bool { return slices.Contains(disk, k) }) {
					t.Fatalf("with %v, nothing opens a volume that has %v", keys, disk)
				}
				for _, k := range keys {
					for _, old := range disk {
						if old != k && len(old) > 5 && old[:5] == k[:min(5, len(k))] && strings.Contains(old, "kms") {
							t.Fatalf("%s does not take the place of %s", k, old)
						}
					}
				}
				now, disk = next, keys
			}
			slices.Sort(disk)
			if !slices.Equal(disk, c.want) {
				t.Errorf("it ends with %v, want %v", disk, c.want)
			}
		})
	}
}

// Talos may have failed to write a key to the disk, so only the key that opened the volume counts.
func TestOnlyAKeyThatOpensIsTrusted(t *testing.T) {
	slot := 0
	status := map[string]diff.VolumeStatus{"EPHEMERAL": {Reported: true, Encrypted: true, Slot: &slot}}
	next, _, err := diff.NextKeyStep(configWithKeys("0:a", "1:b"), configWithKeys("1:b"), status)
	if err != nil {
		t.Fatal(err)
	}
	if keys := keysInConfig(t, next); !slices.Contains(keys, "0:a") {
		t.Errorf("it would boot with %v, and may not open", keys)
	}
	if _, _, err := diff.NextKeyStep(configWithKeys("0:a"), configWithKeys("1:b"), map[string]diff.VolumeStatus{"EPHEMERAL": {Reported: true, Encrypted: true}}); err == nil {
		t.Error("keys are changed though nobody knows which one opens")
	}
}

// The state of the disk overrides the config, because a different config may have been staged.
func TestAVolumeIsRecreatedIfItsDiskDiffers(t *testing.T) {
	plain, luks := configWithKeys(), configWithKeys("0:a")
	cipher := []byte(strings.Replace(string(luks), "provider: luks2", "provider: luks2\n  cipher: xchacha20,aes-adiantum-plain64", 1))
	for _, c := range []struct {
		name       string
		have, want []byte
		onDisk     bool
		anew       bool
	}{
		{"on", plain, luks, false, true},
		{"off", luks, plain, true, true},
		{"staged by somebody", luks, luks, false, true},
		{"as it is", luks, luks, true, false},
		{"another cipher", luks, cipher, true, true},
		{"none", plain, plain, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			all, err := diff.PlanEncryption(c.have, c.want, map[string]diff.VolumeStatus{"EPHEMERAL": {Reported: true, Encrypted: c.onDisk, KeysInSync: true}})
			if err != nil || (len(all) == 1 && all[0].RecreateReason != "") != c.anew || len(all) > 1 {
				t.Errorf("%+v, %v", all, err)
			}
		})
	}
}

func keysInConfig(t *testing.T, config []byte) (keys []string) {
	t.Helper()
	all, err := diff.PlanEncryption(configWithKeys("31:x"), config, map[string]diff.VolumeStatus{"EPHEMERAL": {Reported: true}})
	if err != nil || len(all) != 1 {
		t.Fatalf("%+v, %v", all, err)
	}
	for _, line := range strings.Split(string(config), "\n") {
		line = strings.Trim(line, " -")
		switch {
		case strings.HasPrefix(line, "static:"):
			keys = append(keys, strings.Trim(line[strings.LastIndex(line, ":")+1:], " }"))
		case strings.HasPrefix(line, "kms:"):
			keys = append(keys, strings.Trim(line[strings.LastIndex(line, ":")+1:], " }"))
		case strings.HasPrefix(line, "nodeID:"):
			keys = append(keys, "nodeID")
		case strings.HasPrefix(line, "slot:"):
			keys[len(keys)-1] = strings.TrimSpace(strings.TrimPrefix(line, "slot:")) + ":" + keys[len(keys)-1]
		}
	}
	return keys
}

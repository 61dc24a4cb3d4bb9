package diff_test

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

const (
	workerConfig        = "version: v1alpha1\nmachine: {type: worker, sysctls: {a: \"1\"}}"
	encryptionSection   = "\nencryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}"
	provisioningSection = "\nprovisioning: {minSize: 10GB}"
)

// configWithVolume returns a worker config with one more volume document. An example title is "UserVolumeConfig data".
func configWithVolume(title, body string) string {
	kind, name, _ := strings.Cut(title, " ")
	return workerConfig + "\n---\napiVersion: v1alpha1\nkind: " + kind + "\nname: " + name + body
}

// Talos opens a volume only with the settings it was created with. A node that gets the rest of a new config keeps its data.
func TestANodeKeepsItsVolumesAsTheyWereMade(t *testing.T) {
	const data = "UserVolumeConfig data"
	for _, tc := range []struct{ why, volume, was, is, want string }{
		{"encrypted later", data, provisioningSection, provisioningSection + encryptionSection, "UserVolumeConfig data is unencrypted on disk"},
		{"encryption ended", data, provisioningSection + encryptionSection, provisioningSection, "no key would be configured to unlock it"},
		{"other keys", data, encryptionSection, strings.Replace(encryptionSection, "nodeID", "tpm", 1), "add the new keys in free slots"},
		{"one key more", data, encryptionSection, strings.Replace(encryptionSection, "nodeID: {}}", "nodeID: {}}, {slot: 1, tpm: {}}", 1), ""},
		{"another filesystem", data, provisioningSection, provisioningSection + "\nfilesystem: {type: ext4}", "was created as xfs partition, not as ext4 partition"},
		{"the same filesystem, now written", data, provisioningSection, provisioningSection + "\nfilesystem: {type: xfs}", ""},
		{"a directory becomes a partition", data, "\nvolumeType: directory", provisioningSection, "was created as directory"},
		{"another size", data, provisioningSection, "\nprovisioning: {minSize: 20GB}", ""},
		{"a raw volume", "RawVolumeConfig data", provisioningSection, provisioningSection + encryptionSection, "talosctl wipe disk"},
		{"swap", "SwapVolumeConfig data", provisioningSection, provisioningSection + encryptionSection, "talosctl wipe disk"},
		{"etcd on a partition of its own", "VolumeConfig ETCD", provisioningSection, provisioningSection + encryptionSection, "reset and reinstall the server"},
		{"the kubelet's", "VolumeConfig KUBELET", provisioningSection + encryptionSection, provisioningSection, "no key would be configured to unlock it"},
		{"the image cache", "VolumeConfig IMAGECACHE", "", encryptionSection, "Talos does not encrypt existing volumes"},
		{"a directory of EPHEMERAL, where encryption says nothing", "VolumeConfig LOG", "", encryptionSection, ""},
	} {
		t.Run(tc.why, func(t *testing.T) {
			runs, wanted := []byte(configWithVolume(tc.volume, tc.was)), []byte(strings.Replace(configWithVolume(tc.volume, tc.is), `"1"`, `"2"`, 1))
			fatal, err := diff.FatalReason(runs, runs, wanted)
			if v := predict(t, runs, wanted, "v1.14.1"); err != nil || v.FatalReason != fatal || (fatal == "") != (tc.want == "") || !strings.Contains(fatal, tc.want) {
				t.Fatalf("%q, %q, %v", fatal, v.FatalReason, err)
			}

			gets, reason, err := diff.WithoutFatalChanges(runs, wanted)
			if err != nil || reason != fatal {
				t.Fatalf("%q, %v", reason, err)
			}
			rest := string(wanted)
			if fatal != "" {
				rest = strings.Replace(string(runs), `"1"`, `"2"`, 1)
			}
			if d, err := diff.Compare([]byte(rest), gets, nil); err != nil || !d.Empty() {
				t.Errorf("%v, %s\n%s", err, diff.Format(d, nil), gets)
			}
		})
	}
}

func TestAddingOrRemovingVolumesIsNotFatal(t *testing.T) {
	with, other := []byte(configWithVolume("UserVolumeConfig data", provisioningSection+encryptionSection)), []byte(configWithVolume("RawVolumeConfig data", provisioningSection))
	for _, c := range [][2][]byte{{[]byte(workerConfig), with}, {with, []byte(workerConfig)}, {with, other}} {
		if reason, err := diff.FatalReason(c[0], c[0], c[1]); err != nil || reason != "" {
			t.Errorf("%q, %v", reason, err)
		}
	}
}

// The format of an existing volume does not change. New volumes are created at once, and machine.disks entries are mounted at once.
func TestChangesToExistingVolumesAreDeferred(t *testing.T) {
	disks := func(all string) string { return "version: v1alpha1\nmachine: {type: worker, disks: [" + all + "]}" }
	const data, b, c = "UserVolumeConfig data", "{device: /dev/sdb, partitions: [{mountpoint: /var/mnt/a}]}", "{device: /dev/sdc}"
	for _, tc := range []struct {
		why, talos, was, is string
		effect              diff.Effect
	}{
		{"a new volume with keys", "v1.13.9", workerConfig, configWithVolume(data, provisioningSection+encryptionSection), diff.Immediate},
		{"no volume any more", "v1.13.9", configWithVolume(data, provisioningSection+encryptionSection), workerConfig, diff.Immediate},
		{"one key more", "v1.13.9", configWithVolume(data, encryptionSection), configWithVolume(data, strings.Replace(encryptionSection, "{}}", "{}}, {slot: 1, tpm: {}}", 1)), diff.AfterReboot},
		{"another size", "v1.13.9", configWithVolume(data, provisioningSection), configWithVolume(data, strings.Replace(provisioningSection, "10", "20", 1)), diff.AtInstall},
		{"another filesystem", "v1.13.9", configWithVolume(data, provisioningSection), configWithVolume(data, provisioningSection+"\nfilesystem: {type: ext4}"), diff.AtInstall},
		{"a new disk, up to 1.13", "v1.13.9", disks(b), disks(b + ", " + c), diff.Reboot},
		{"a new disk", "v1.14.1", disks(b), disks(b + ", " + c), diff.Immediate},
		{"one disk less", "v1.14.1", disks(b + ", " + c), disks(b), diff.AfterReboot},
		{"no disk any more", "v1.14.1", disks(b), "version: v1alpha1\nmachine: {type: worker}", diff.AfterReboot},
		{"a disk that is mounted elsewhere", "v1.14.1", disks(b), disks(strings.Replace(b, "mnt/a", "mnt/b", 1)), diff.AfterReboot},
		{"one more partition", "v1.14.1", disks(b), disks(strings.Replace(b, "mnt/a}", "mnt/a}, {mountpoint: /var/mnt/b}", 1)), diff.AfterReboot},
	} {
		if v := predict(t, []byte(tc.was), []byte(tc.is), tc.talos); v.Effect != tc.effect {
			t.Errorf("%s: %+v", tc.why, v)
		}
	}
}

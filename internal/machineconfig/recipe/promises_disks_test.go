package recipe

import (
	"slices"
	"strings"
)

func diskCases() []recipeCase {
	const secret = `pass"word: ${hostname} $${x} \`
	rotate := func(step string, more Params) Params {
		p := Params{"volume": "EPHEMERAL", "step": step, "old_key": "static", "old_passphrase": "old", "new_key": "tpm"}
		for name, v := range more {
			p[name] = v
		}
		return p
	}
	return []recipeCase{
		{"disk-encryption", "both with nodeID", nil, func(k checker) { k.expectKeys([]string{"0 nodeID"}, []string{"0 nodeID"}) }},
		{"disk-encryption", "STATE only", Params{"ephemeral": "none"}, func(k checker) { k.expectKeys([]string{"0 nodeID"}, nil) }},
		{"disk-encryption", "EPHEMERAL only", Params{"state": "none", "slot": 3}, func(k checker) { k.expectKeys(nil, []string{"3 nodeID"}) }},
		{"disk-encryption", "static", Params{"ephemeral": "static", "passphrase": secret}, func(k checker) {
			k.expectKeys([]string{"0 nodeID"}, []string{"0 static " + secret})
		}},
		{"disk-encryption", "static for both, with a warning", Params{"state": "static", "ephemeral": "static", "passphrase": "p", "state_passphrase": "q", "slot": 1}, func(k checker) {
			k.expectKeys([]string{"0 static q"}, []string{"1 static p"})
			k.expect(strings.Contains(strings.Join(k.Notes, " "), "unencrypted in the META partition"), "no warning in %q", k.Notes)
		}},
		{"disk-encryption", "kms", Params{"state": "kms", "ephemeral": "kms", "kms_endpoint": "https://192.0.2.21:4443"}, func(k checker) {
			k.expectKeys([]string{"0 kms https://192.0.2.21:4443"}, []string{"0 kms https://192.0.2.21:4443"})
		}},
		{"disk-encryption", "tpm", Params{"state": "tpm", "ephemeral": "tpm", "tpm_check_secureboot": true, "cipher": "xchacha20,aes-adiantum-plain64"}, func(k checker) {
			k.expectKeys([]string{"0 tpm with Secure Boot"}, []string{"0 tpm with Secure Boot"})
			k.expect(k.encryption("STATE").Cipher() == "xchacha20,aes-adiantum-plain64", "cipher %s", k.encryption("STATE").Cipher())
		}},
		{"disk-encryption", "tpm, locked", Params{"state": "tpm", "ephemeral": "tpm", "lock_to_state": true}, func(k checker) { k.expectKeys([]string{"0 tpm"}, []string{"0 tpm locked"}) }},
		{"disk-encryption-rotation", "add", rotate("add", nil), func(k checker) { k.expectKeys(nil, []string{"0 static old", "1 tpm"}) }},
		{"disk-encryption-rotation", "remove", rotate("remove", nil), func(k checker) { k.expectKeys(nil, []string{"1 tpm"}) }},
		{"disk-encryption-rotation", "locked", rotate("add", Params{"lock_to_state": true}), func(k checker) {
			k.expectKeys(nil, []string{"0 static old locked", "1 tpm locked"})
		}},
		{"disk-encryption-rotation", "STATE back to the first slot", Params{"volume": "STATE", "step": "add", "old_key": "kms", "old_kms_endpoint": "https://a:1", "old_slot": 1, "new_key": "nodeID", "new_slot": 0}, func(k checker) {
			k.expectKeys([]string{"1 kms https://a:1", "0 nodeID"}, nil)
		}},
		{"ephemeral-disk", "by WWID", Params{"wwid": "eui.1", "max_size": "100GiB"}, func(k checker) {
			k.expectEphemeralOn(`disk.wwid == "eui.1"`)
			v, _ := k.Volumes().ByName("EPHEMERAL")
			k.expect(v.Provisioning().MaxSize().ValueOrZero() == 100<<30, "size %d", v.Provisioning().MaxSize().ValueOrZero())
		}},
		{"ephemeral-disk", "by md UUID", Params{"md_uuid": "0a1b2c3d:4e5f6071:8293a4b5:c6d7e8f9"}, func(k checker) {
			k.expectEphemeralOn(`"/dev/disk/by-id/md-uuid-0a1b2c3d:4e5f6071:8293a4b5:c6d7e8f9" in disk.symlinks`)
		}},
		{"ephemeral-disk", "only smaller", Params{"max_size": "40GiB"}, func(k checker) { k.expectEphemeralOn("system_disk") }},
		{"ephemeral-disk", "by md name", Params{"md_name": "data"}, func(k checker) { k.expectEphemeralOn(`"/dev/disk/by-id/md-name-data" in disk.symlinks`) }},
		{"ephemeral-disk", "by an expression", Params{"match": `!system_disk && disk.model == "a'b"`}, func(k checker) { k.expectEphemeralOn(`!system_disk && disk.model == "a'b"`) }},
		{"raid-array", "by WWID", Params{"array": "data", "wwids": "eui.1,eui.2"}, func(k checker) {
			arrays := k.RAIDArrayConfigs()
			if len(arrays) != 1 {
				k.Fatalf("%d arrays", len(arrays))
			}
			k.expect(arrays[0].Name() == "data" && arrays[0].RAIDLevel().String() == "raid1" && arrays[0].RAIDMetadata().String() == "1.2", "array %v", arrays[0])
			k.expectSelector(arrays[0].Provisioning().VolumeSelector().MarshalText, `disk.wwid in ["eui.1", "eui.2"]`)
		}},
		{"raid-array", "by an expression, to boot from", Params{"array": "system", "match": `disk.transport == "nvme"`, "metadata": "1.0"}, func(k checker) {
			k.expect(k.RAIDArrayConfigs()[0].RAIDMetadata().String() == "1.0", "metadata %s", k.RAIDArrayConfigs()[0].RAIDMetadata())
		}},
		{"openebs-localpv", "its directory", nil, func(k checker) {
			notes := strings.Join(k.Notes, " ")
			if k.minor >= 14 {
				volumes := k.UserVolumeConfigs()
				k.expect(len(volumes) == 1 && volumes[0].Name() == "openebs-local" && volumes[0].Type().ValueOrZero().String() == "directory", "volumes %v", volumes)
				k.expect(strings.Contains(notes, "basePath=/var/mnt/openebs-local"), "notes %s", notes)
				return
			}
			k.expectKubeletMount("/var/openebs/local")
			k.expect(strings.Contains(notes, "basePath=/var/openebs/local"), "notes %s", notes)
		}},
		{"openebs-localpv", "its directory of before", Params{"keep_path": true, "path": "/var/local"}, func(k checker) {
			k.expectKubeletMount("/var/local")
			k.expect(k.K8sKubeletConfig().Image() == "ghcr.io/siderolabs/kubelet:v1.36.3" && k.K8sKubeletConfig().DefaultRuntimeSeccompProfileEnabled(), "kubelet %v", k.K8sKubeletConfig())
			k.expect(len(k.UserVolumeConfigs()) == 0 && strings.Contains(strings.Join(k.Notes, " "), "basePath=/var/local"), "notes %s", k.Notes)
		}},
	}
}

func (c checker) expectKubeletMount(path string) {
	c.Helper()
	mounts := c.K8sKubeletConfig().ExtraMounts()
	c.expect(len(mounts) == 1 && mounts[0].Source == path && mounts[0].Destination == path && mounts[0].Type == "bind" &&
		slices.Equal(mounts[0].Options, []string{"rbind", "rshared", "rw"}), "mounts %v", mounts)
}

func (c checker) expectEphemeralOn(match string) {
	c.Helper()
	v, ok := c.Volumes().ByName("EPHEMERAL")
	if !ok {
		c.Fatal("no VolumeConfig EPHEMERAL")
	}
	c.expect(v.Provisioning().Grow().ValueOrZero() && v.Provisioning().MinSize().ValueOrZero() == 10_000_000_000, "provisioning %v", v.Provisioning())
	c.expectSelector(v.Provisioning().DiskSelector().ValueOrZero().MarshalText, match)
}

func (c checker) expectSelector(text func() ([]byte, error), want string) {
	c.Helper()
	got, err := text()
	c.expect(err == nil && string(got) == want, "selects %s (%v), want %s", got, err, want)
}

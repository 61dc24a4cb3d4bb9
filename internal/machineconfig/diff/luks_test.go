package diff_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// luksFile is a file encrypted with cryptsetup, whose keys are updated as Talos does at each boot.
type luksFile struct {
	t    *testing.T
	file string
}

func (l luksFile) run(stdin string, args ...string) error {
	cmd := exec.CommandContext(l.t.Context(), "cryptsetup", append(args, "--batch-mode", "--key-file=-")...)
	cmd.Stdin = strings.NewReader(stdin)
	return cmd.Run()
}

func (l luksFile) canOpen(key string) bool {
	slot, passphrase, _ := strings.Cut(key, ":")
	return l.run(passphrase, "open", "--test-passphrase", "--key-slot", slot, l.file) == nil
}

// addKey adds key to its slot, using opener to unlock the file.
func (l luksFile) addKey(opener, key string) {
	l.t.Helper()
	_, openerPassphrase, _ := strings.Cut(opener, ":")
	slot, passphrase, _ := strings.Cut(key, ":")
	file := filepath.Join(l.t.TempDir(), "key")
	if err := os.WriteFile(file, []byte(passphrase), 0o600); err != nil {
		l.t.Fatal(err)
	}
	if err := l.run(openerPassphrase, "luksAddKey", "--key-slot", slot, "--pbkdf", "pbkdf2", "--pbkdf-force-iterations", "1000", l.file, file); err != nil {
		l.t.Fatalf("add %s by %s: %v", key, opener, err)
	}
}

// boot opens the disk with the first key that works, and updates the other slots to match keys.
func (l luksFile) boot(keys []string) {
	l.t.Helper()
	keys = slices.Sorted(slices.Values(keys))
	i := slices.IndexFunc(keys, l.canOpen)
	if i < 0 {
		l.t.Fatalf("none of %v opens the disk: the node would not come back", keys)
	}
	_, passphrase, _ := strings.Cut(keys[i], ":")
	for slot := range 8 {
		name := string(rune('0' + slot))
		j := slices.IndexFunc(keys, func(k string) bool { return strings.HasPrefix(k, name+":") })
		if j == i || j >= 0 && l.canOpen(keys[j]) {
			continue
		}
		_ = l.run(passphrase, "luksKillSlot", l.file, name) // the slot may be empty
		if j >= 0 {
			l.addKey(keys[i], keys[j])
		}
	}
}

// A disk encrypted with cryptsetup opens at every boot of a key change, and finally only with the new keys.
func TestARealDiskOpensWhileItsKeysChange(t *testing.T) {
	tier.Integration(t, tier.Tools)
	t.Parallel()
	if _, err := exec.LookPath("cryptsetup"); err != nil {
		tier.Missing(t, "no cryptsetup")
	}
	for _, c := range []struct{ have, want []string }{
		{[]string{"0:old"}, []string{"0:new"}},
		{[]string{"0:old", "1:way-back"}, []string{"1:old", "2:new"}},
	} {
		l := luksFile{t, filepath.Join(t.TempDir(), "disk")}
		if err := os.WriteFile(l.file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(l.file, 20<<20); err != nil {
			t.Fatal(err)
		}
		_, first, _ := strings.Cut(c.have[0], ":")
		if err := l.run(first, "luksFormat", "--type", "luks2", "--key-slot", "0", "--pbkdf", "pbkdf2", "--pbkdf-force-iterations", "1000", l.file); err != nil {
			t.Fatal(err)
		}
		l.boot(c.have)

		now, want := configWithKeys(c.have...), configWithKeys(c.want...)
		for boots := 0; !slices.Equal(slices.Sorted(slices.Values(keysInConfig(t, now))), c.want); boots++ {
			next, _, err := diff.NextKeyStep(now, want, map[string]diff.VolumeStatus{"EPHEMERAL": {Reported: true, Encrypted: true, KeysInSync: true}})
			if err != nil || boots > 4 {
				t.Fatalf("after %d boots: %v", boots, err)
			}
			l.boot(keysInConfig(t, next))
			now = next
		}
		for _, k := range c.want {
			if !l.canOpen(k) {
				t.Errorf("%s does not open it", k)
			}
		}
		for _, k := range c.have {
			if !slices.Contains(c.want, k) && l.canOpen(k) {
				t.Errorf("%s still opens it", k)
			}
		}
	}
}

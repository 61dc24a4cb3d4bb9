package sops

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"runtime"

	"filippo.io/age"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/agekey"
)

const otherKeyPlaces = "SOPS_AGE_KEY, SOPS_AGE_SSH_PRIVATE_KEY_FILE, sops/age/keys.txt in your config directory, ~/.ssh/id_ed25519 and ~/.ssh/id_rsa"

// Keys returns the secret keys from the variables and files that sops reads. A variable without a usable key is an error; a default
// file without one is skipped. Keys runs no program, and asks for no passphrase.
func Keys(getenv func(string) string) (all []age.Identity, err error) {
	for _, variable := range []string{"SOPS_AGE_KEY", "SOPS_AGE_KEY_FILE", "SOPS_AGE_SSH_PRIVATE_KEY_FILE"} {
		key := []byte(getenv(variable))
		if len(key) == 0 {
			continue
		}
		if variable != "SOPS_AGE_KEY" {
			// The error omits the path, because people put the key itself there.
			if key, err = os.ReadFile(string(key)); err != nil {
				return nil, fleet.Errorf(fleet.Invalid, "the file in %s cannot be read: %v", variable, errors.Unwrap(err)).WithHint("set it to the path of the key file")
			}
		}
		identities, err := agekey.ParseIdentities(key)
		if err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "%s has no usable key: %v", variable, err).
				WithHint("fix it. For a key with a passphrase or plugin: %s", PipeHint())
		}
		all = append(all, identities...)
	}

	for _, path := range defaultKeyFiles(getenv) {
		key, _ := os.ReadFile(path)
		identities, _ := agekey.ParseIdentities(key)
		all = append(all, identities...)
	}
	return all, nil
}

func defaultKeyFiles(getenv func(string) string) (paths []string) {
	home, config := getenv("HOME"), getenv("XDG_CONFIG_HOME")
	switch {
	case runtime.GOOS == "windows":
		home, config = getenv("USERPROFILE"), getenv("AppData")
	case home != "" && runtime.GOOS == "darwin":
		config = cmp.Or(config, filepath.Join(home, "Library", "Application Support"))
	case home != "":
		config = cmp.Or(config, filepath.Join(home, ".config"))
	}

	if config != "" {
		paths = append(paths, filepath.Join(config, "sops", "age", "keys.txt"))
	}
	if home != "" {
		paths = append(paths, filepath.Join(home, ".ssh", "id_ed25519"), filepath.Join(home, ".ssh", "id_rsa"))
	}
	return paths
}

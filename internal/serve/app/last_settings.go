package app

import (
	"bytes"
	"encoding/gob"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/seal"
)

// lastSettingsFile, in the data directory, holds the settings of the last start, so that a move can take them along and
// up does not drop them. It is sealed because some are secrets. serve never reads it.
const lastSettingsFile = "last-settings.sealed"

// recordSettings writes lastSettingsFile. A failure must not keep the manager from running.
func (a *App) recordSettings() {
	if a.Settings.DatabaseURL != "" {
		return
	}
	file := filepath.Join(a.Settings.DataDir, lastSettingsFile)

	var plain bytes.Buffer
	err := gob.NewEncoder(&plain).Encode(a.Settings.variables())
	if err == nil {
		err = os.WriteFile(file, a.box.Seal(plain.Bytes(), lastSettingsFile), 0o600)
	}
	if err != nil {
		a.log.Warn("the settings are not recorded, so this manager cannot move", "error", errors.Join(err, os.Remove(file)))
		return
	}
	store.ChownToDirOwner(file)
}

// variables returns the given settings by variable name, with the variables that the Go runtime and OpenTelemetry read themselves.
func (s Settings) variables() map[string]string {
	all := map[string]string{}
	maps.Copy(all, s.given)
	delete(all, "SEAL_KEY") // never stored next to the database
	all["LISTEN"] = s.Listen
	if file, err := filepath.Abs(s.Mirror.LoginsFile); err == nil && s.Mirror.LoginsFile != "" {
		all["MIRROR_LOGINS"] = file
	}

	for _, variable := range os.Environ() {
		if name, value, _ := strings.Cut(variable, "="); name == "GOMEMLIMIT" || strings.HasPrefix(name, "OTEL_") {
			all[name] = value
		}
	}
	return all
}

// LastSettings returns the sealing key, and the settings of the manager's last start by variable name. s names the data directory
// and the source of the key.
func LastSettings(s Settings) (variables map[string]string, box *seal.Box, err error) {
	const restart = "start it once with this binary and all its settings, then try again"
	sealed, err := os.ReadFile(filepath.Join(s.DataDir, lastSettingsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, fleet.Errorf(fleet.Refused, "the settings of the manager in %s are unknown: earlier releases do not record them", s.DataDir).WithHint(restart)
	}
	if err != nil {
		return nil, nil, fleet.Errorf(fleet.Invalid, "read the manager's settings: %w", err)
	}

	const giveKey = "set SEAL_KEY, SEAL_KEY_FILE or SEAL_KEY_COMMAND to match the manager"
	box, err = loadSealKey(s)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, fleet.Errorf(fleet.NotFound, "the manager's encryption key is not in %s", sealKeyLocation(s)).WithHint(giveKey)
	}
	if err != nil {
		return nil, nil, err
	}

	plain, err := box.Open(sealed, lastSettingsFile)
	if err != nil {
		return nil, nil, fleet.Errorf(fleet.Invalid, "the key from %s cannot decrypt the manager's settings", sealKeyLocation(s)).
			WithHint(giveKey + ". If you have changed its key, " + restart)
	}
	err = gob.NewDecoder(bytes.NewReader(plain)).Decode(&variables)
	return variables, box, err
}

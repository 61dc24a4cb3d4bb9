package app

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/seal"
)

// loadOrCreateSealKey returns the key that seals secrets. It creates a key only for a new SQLite database.
func loadOrCreateSealKey(s Settings) (*seal.Box, error) {
	box, err := loadSealKey(s)
	if !errors.Is(err, fs.ErrNotExist) {
		return box, err
	}
	if s.DatabaseURL != "" { // the database outlives this machine's disk, and a key created here might not
		return nil, fleet.Errorf(fleet.Invalid, "setting seal-key (SEAL_KEY) is missing: it is required to encrypt secrets in an external database").
			WithHint("generate one with `openssl rand -hex 32`, back it up, and set it as SEAL_KEY on every replica; or, on a persistent disk, write it to %s, readable only by its owner", sealKeyLocation(s))
	}
	if _, err := os.Stat(filepath.Join(s.DataDir, store.FileName)); err == nil { // a new key would not open it
		return requireSealKey(s)
	}
	if err := os.MkdirAll(s.DataDir, 0o700); err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "setting data-dir (DATA_DIR): %w", err)
	}
	return seal.LoadOrCreate(sealKeyLocation(s))
}

// loadSealKey loads the key from the settings or the data directory. It returns fs.ErrNotExist if there is none.
func loadSealKey(s Settings) (*seal.Box, error) {
	text, from := s.SealKey, "seal-key (SEAL_KEY)"
	if s.SealKeyCommand != "" {
		from = "seal-key-command (SEAL_KEY_COMMAND)"
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		out, err := exec.CommandContext(ctx, "sh", "-c", s.SealKeyCommand).Output()
		if err != nil {
			why := err.Error()
			if e, ok := errors.AsType[*exec.ExitError](err); ok {
				why += ": " + strings.TrimSpace(string(e.Stderr))
			}
			return nil, fleet.Errorf(fleet.Unavailable, "setting %s: %s", from, why).WithHint("run the command manually: it must print the key")
		}
		text = string(out)
	}
	if text == "" && s.SealKeyCommand == "" {
		return seal.Load(sealKeyLocation(s))
	}
	box, err := seal.ParseBox(text)
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "setting %s: %w", from, err)
	}
	return box, nil
}

// sealKeyLocation names the source of the key for messages. It is a file path unless the key comes from a variable or a command.
func sealKeyLocation(s Settings) string {
	switch {
	case s.SealKey != "":
		return "SEAL_KEY"
	case s.SealKeyCommand != "":
		return "the output of SEAL_KEY_COMMAND"
	case s.SealKeyFile != "":
		return s.SealKeyFile
	}
	return filepath.Join(s.DataDir, "seal.key")
}

// hasSealKeyFile reports whether the key is in a file, which the manager may rewrite.
func (s Settings) hasSealKeyFile() bool { return s.SealKey == "" && s.SealKeyCommand == "" }

// enableKeyReload lets box reload its keys from a file or a command. A variable cannot change at run time.
func (s Settings) enableKeyReload(box *seal.Box) {
	if s.SealKey == "" {
		box.SetReloader(func() (*seal.Box, error) { return loadSealKey(s) })
	}
}

// requireSealKey loads the existing key. It never creates one, because a new key would open nothing.
func requireSealKey(s Settings) (*seal.Box, error) {
	box, err := loadSealKey(s)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fleet.Errorf(fleet.NotFound, "the encryption key is missing: %w", err).
			WithHint("copy it from your backup to %s, or set SEAL_KEY. A new key cannot decrypt the secrets", sealKeyLocation(s))
	}
	return box, err
}

// rotateSealKey reseals all secrets with another key at run time. If the key is in a file that only this manager uses, it
// generates the new key. Otherwise the user must have put a new key first in the list. Older keys stay valid, because backups
// need them.
func (a *App) rotateSealKey(ctx context.Context) (client.SealKey, error) {
	result := client.SealKey{Place: sealKeyLocation(a.Settings)}
	previousID, err := a.Store.SealedKeyID(ctx)
	if err != nil {
		return result, err
	}
	if err := a.reloadSealKeys(); err != nil {
		return result, err
	}
	if a.box.KeyID() == previousID {
		if !a.Settings.hasSealKeyFile() || a.Store.Adapter() == store.Postgres { // other replicas would not know a generated key
			return result, fleet.Errorf(fleet.Conflict, "all secrets are already encrypted with the first key in %s", result.Place).
				WithHint("prepend a new key (NEW,OLD), then run this again. With several replicas, " +
					"first append it on all of them (OLD,NEW), then swap the order. Restart them each time if the keys are in a variable. To generate a key: openssl rand -hex 32")
		}
		if err := seal.RotateKeyFile(result.Place); err != nil { // perhaps a read-only mounted secret
			return result, fleet.Errorf(fleet.Conflict, "%w", err).
				WithHint("prepend a new key manually (NEW,OLD), then run this again. To generate a key: openssl rand -hex 32")
		}
		if err := a.reloadSealKeys(); err != nil {
			return result, err
		}
	}
	result.ID = a.box.KeyID()
	a.recordSettings()
	result.Sealed, err = a.Store.Reseal(ctx)
	return result, err
}

func (a *App) reloadSealKeys() error {
	box, err := requireSealKey(a.Settings)
	if err == nil {
		a.box.ReplaceKeys(box)
	}
	return err
}

// resealIfNeeded completes an interrupted or manual key rotation. With Postgres it does nothing: other replicas may not know the
// new key yet, so the user decides when to reseal.
func (a *App) resealIfNeeded(ctx context.Context) {
	if a.Store.Adapter() == store.Postgres {
		return
	}
	keyID, err := a.Store.SealedKeyID(ctx)
	if err != nil || keyID == a.box.KeyID() {
		return
	}
	n, err := a.Store.Reseal(ctx)
	if err != nil {
		a.log.Warn("not all secrets are sealed with the new key", "error", err)
		return
	}
	a.log.Info("secrets are sealed with the new key", "key", a.box.KeyID(), "secrets", n)
}

// RotateSealKey re-encrypts all secrets with a new key, and audits that.
func (a *App) RotateSealKey(ctx context.Context, actor string) (client.SealKey, error) {
	k, err := a.rotateSealKey(ctx)
	if err != nil {
		return k, err
	}
	text := fmt.Sprintf("encrypted %d secrets with key %s", k.Sealed, k.ID)
	return k, a.Store.Audit(ctx, actor, "seal-key.change", "settings", k.ID, text)
}

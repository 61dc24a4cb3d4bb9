package app

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/seal"
)

// readKeyFile returns the keys in a file, one per line.
func readKeyFile(t *testing.T, file string) (keys []string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
			keys = append(keys, line)
		}
	}
	return keys
}

// checkKeyOpensDatabase checks that key alone opens all secrets of the database in dir.
func checkKeyOpensDatabase(t *testing.T, dir, key string) error {
	t.Helper()
	box, err := seal.ParseBox(key)
	if err != nil {
		t.Fatal(err)
	}
	s, err := store.Open(t.Context(), store.Options{DataDir: dir, Box: box})
	if err != nil {
		return err
	}
	_, err = s.CheckIntegrity(t.Context())
	return errors.Join(err, s.Close())
}

func TestTheSealKeyIsChangedWhileItRuns(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	a := newApp(t, nowhere(t, dir))
	if _, err := a.Store.CreateAccount(t.Context(), fleet.Account{Name: "cloud", Provider: fleet.HetznerCloud, Token: "secret"}); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "seal.key")
	was := readKeyFile(t, file)
	a.recordSettings()
	for range 2 {
		k, err := a.RotateSealKey(t.Context(), "anna")
		if err != nil {
			t.Fatal(err)
		}
		if k.Sealed < 2 || k.Place != file || k.ID != a.box.KeyID() {
			t.Errorf("it says %+v", k)
		}
	}
	keys := readKeyFile(t, file)
	if len(keys) != 3 || keys[2] != was[0] {
		t.Fatalf("the file has %d keys", len(keys))
	}
	if c, err := a.Store.Account(t.Context(), "cloud"); err != nil || c.Token != "secret" {
		t.Errorf("the account is %+v, %v", c, err)
	}
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	if err := checkKeyOpensDatabase(t, dir, keys[0]); err != nil {
		t.Errorf("the new key alone: %v", err)
	}
	if _, _, err := LastSettings(Settings{DataDir: dir, SealKey: keys[0]}); err != nil {
		t.Errorf("the new key alone does not open the last settings: %v", err)
	}
	if err := checkKeyOpensDatabase(t, dir, was[0]); err == nil {
		t.Error("the old key opens it still")
	}
}

// An interrupted rotation resumes at the next start.
func TestAnInterruptedSealKeyRotationResumes(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	if err := newApp(t, nowhere(t, dir)).Close(); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "seal.key")
	if err := seal.RotateKeyFile(file); err != nil {
		t.Fatal(err)
	}
	a := newApp(t, nowhere(t, dir))
	a.resealIfNeeded(t.Context())
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	if err := checkKeyOpensDatabase(t, dir, readKeyFile(t, file)[0]); err != nil {
		t.Errorf("the new key alone: %v", err)
	}
}

// While managers get a new key one by one, each opens what the others seal and serves the image URLs that they sign.
func TestManagersGetANewSealKeyOneAfterTheOther(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	before, after := seal.NewKey().Base64(), seal.NewKey().Base64()
	address := ""
	for _, keys := range []string{before, before + "," + after, before, after + "," + before, before + "," + after, after + "," + before} {
		s := nowhere(t, dir)
		s.SealKey = keys
		a := newApp(t, s)
		accounts, err := a.Store.Accounts(t.Context())
		if err != nil {
			t.Errorf("one of the keys before cannot read: %v", err)
		}
		account := fleet.Account{Name: fmt.Sprint("cloud-", len(accounts)), Provider: fleet.HetznerCloud, Token: "secret"}
		if _, err := a.Store.CreateAccount(t.Context(), account); err != nil {
			t.Fatal(err)
		}
		now := a.Images.URL("https://factory.example.com/metal.raw.zst", "")
		if address != "" && now != address {
			t.Errorf("an image is at %s, and was at %s", now, address)
		}
		address = now
		if err := a.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestTheSealKeyComesFromACommand(t *testing.T) {
	dir, vault := filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "vault")
	put := func(keys ...seal.Key) {
		t.Helper()
		text := ""
		for _, k := range keys {
			text += k.Base64() + "\n"
		}
		if err := os.WriteFile(vault, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	first, second := seal.NewKey(), seal.NewKey()
	put(first)
	s := nowhere(t, dir)
	s.SealKeyCommand = "cat " + vault
	a := newApp(t, s)
	if _, err := a.RotateSealKey(t.Context(), "anna"); fleet.KindOf(err) != fleet.Conflict || !strings.Contains(fleet.HintOf(err), "NEW,OLD") {
		t.Errorf("without a new key: %v, hint %q", err, fleet.HintOf(err))
	}
	put(second, first)
	if k, err := a.RotateSealKey(t.Context(), "anna"); err != nil || k.ID != second.ID() {
		t.Errorf("with a new key: %+v, %v", k, err)
	}
	s.SealKeyCommand = "echo no vault >&2; false"
	if _, err := loadOrCreateSealKey(s); err == nil || !strings.Contains(err.Error(), "no vault") {
		t.Errorf("a command that fails: %v", err)
	}
}

func TestABackupIsEncryptedForItsRecipient(t *testing.T) {
	dir := t.TempDir()
	s := nowhere(t, filepath.Join(dir, "data"))
	a := newApp(t, s)
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	id, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	s.BackupRecipient = id.Recipient().String()
	file := filepath.Join(dir, "one.db.age")
	done := make(chan struct{})
	var looking sync.WaitGroup
	looking.Go(func() {
		for {
			if found, _ := filepath.Glob(filepath.Join(dir, "*", "*plain*")); len(found) > 0 && !strings.HasPrefix(found[0], s.DataDir) {
				t.Errorf("it is in the folder of backups before it is encrypted: %v", found)
				return
			}
			select {
			case <-done:
				return
			case <-time.After(time.Millisecond):
			}
		}
	})
	b, err := CreateBackup(t.Context(), s, file)
	close(done)
	looking.Wait()
	if err != nil || b.Recipient != s.BackupRecipient || b.File != file {
		t.Fatalf("%+v, %v", b, err)
	}
	text, err := os.ReadFile(file)
	if err != nil || strings.Contains(string(text), "SQLite") {
		t.Errorf("it can be read by anybody, %v", err)
	}
	if all, err := os.ReadDir(dir); err != nil || len(all) != 2 {
		t.Errorf("the folder has %v, %v", all, err)
	}
	if _, err := CheckBackup(t.Context(), s, file); err == nil || !strings.Contains(fleet.HintOf(err), "--identity") {
		t.Errorf("without the key: %v, hint %q", err, fleet.HintOf(err))
	}
	s.BackupIdentity = fmt.Append(nil, id)
	if _, err := CheckBackup(t.Context(), s, file); err != nil {
		t.Errorf("with the key: %v", err)
	}
	if _, err := CreateBackup(t.Context(), s, file); fleet.KindOf(err) != fleet.Conflict {
		t.Errorf("one over another: %v", err)
	}
}

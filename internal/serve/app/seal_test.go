package app

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// On an ephemeral disk, a key created at the first start would be gone at the second, and with it every secret in the external database.
func TestAnExternalDatabaseRequiresAPersistentSealKey(t *testing.T) {
	s := Settings{DataDir: filepath.Join(t.TempDir(), "data"), DatabaseURL: "postgres://manager@db.example.com/manager"}
	_, err := New(t.Context(), s, Options{})
	if fleet.KindOf(err) != fleet.Invalid || !strings.Contains(err.Error(), "SEAL_KEY") || !strings.Contains(fleet.HintOf(err), "openssl rand -hex 32") {
		t.Fatalf("got %v, hint %q", err, fleet.HintOf(err))
	}
	if _, err := os.Stat(filepath.Join(s.DataDir, "seal.key")); err == nil {
		t.Error("a key was made")
	}
	key := strings.Repeat("0123456789abcdef", 4) // as openssl prints it
	if err := os.MkdirAll(s.DataDir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(s.DataDir, "seal.key"), []byte(key+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := loadOrCreateSealKey(s); err != nil {
		t.Errorf("the key that was put there is not taken: %v", err)
	}
}

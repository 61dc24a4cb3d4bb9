package app

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

func TestTheHostSwitchesAdminOnAndARestoreNamesWhoIsBack(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s, err := Read(map[string]string{"data-dir": storetest.DataDir(t), "password": "correct horse"}, func(string) string { return "" }, "")
	check(err)
	a, err := New(ctx, s, Options{Log: slog.New(slog.DiscardHandler)})
	check(err)
	defer a.Close()
	_, err = a.Store.CreatePerson(ctx, store.Person{Name: "anna", Roles: rights.All(), LoginAt: time.Now()})
	check(err)
	_, _, err = a.Access.NewToken(ctx, "admin", "ci", time.Time{})
	check(err)
	check(a.Access.DisableFirstAdministrator(ctx))

	r := httptest.NewRequest(http.MethodGet, "/", nil)
	r.SetBasicAuth("admin", "correct horse")
	if _, err := a.Access.Authenticate(r); err == nil {
		t.Fatal("admin is on")
	}
	if wasOff, err := EnableFirstAdministrator(ctx, s); !wasOff || err != nil {
		t.Fatal(wasOff, err)
	}
	_, err = a.Access.Authenticate(r) // without a restart
	check(err)

	file := filepath.Join(t.TempDir(), "yesterday.db")
	_, err = CreateBackup(ctx, s, file)
	check(err)
	s.SealKeyFile, s.DataDir = sealKeyLocation(s), t.TempDir()
	b, err := RestoreBackup(ctx, s, file)
	if err != nil || !slices.Equal(b.People, []string{"admin", "anna"}) || !slices.Equal(b.Tokens, []string{"ci"}) {
		t.Errorf("%+v, %v", b, err)
	}
}

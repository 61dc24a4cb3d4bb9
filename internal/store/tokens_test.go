package store_test

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

var readerRole = rights.Set{{Level: rights.Level{Role: rights.Reader}}}

// renewToken replaces a token's hash, and lets the previous one work until an hour after noon.
func renewToken(t *testing.T, s *store.Store, name, hash string) {
	t.Helper()
	must(s.ChangeToken(t.Context(), name, func(k *store.Token) error {
		k.Previous, k.Hash = store.PreviousSecret{Hash: k.Hash, CreatedAt: k.CreatedAt, ExpiresAt: noon.Add(time.Hour)}, hash
		return nil
	}))(t)
}

// Release 9d40c624 runs on the same tables during an upgrade, and gives full rights to every token that its query finds.
func TestTheReleaseBeforeFindsOnlyTokensWithAllRights(t *testing.T) {
	const (
		find   = `SELECT id, name, hash, actor, created_at, used_at, expires_at FROM tokens WHERE hash = $1`
		revoke = `DELETE FROM tokens WHERE id = $1 OR name = $1`
	)
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		ctx, db := t.Context(), rawDB(t, s)
		anna := must(s.CreatePerson(ctx, store.Person{Name: "anna", Roles: rights.All()}))(t)
		for _, k := range []store.Token{
			{Name: "full"},
			{Name: "handed-over"},
			{Name: "reader", OwnerID: rights.FirstAdministrator, Roles: readerRole},
			{Name: "of-anna", OwnerID: anna.ID, Roles: rights.All()},
		} {
			k.Hash = k.Name + " 1"
			must(s.CreateToken(ctx, k))(t)
			renewToken(t, s, k.Name, k.Name+" 2")
		}
		must(s.ChangeToken(ctx, "handed-over", func(k *store.Token) error {
			k.OwnerID, k.Roles = anna.ID, rights.All()
			return nil
		}))(t)

		var found []string
		for _, k := range must(s.Tokens(ctx))(t) {
			for _, hash := range []string{k.Name + " 1", k.Name + " 2"} {
				if got := must(s.UseToken(ctx, hash, noon))(t); got.ID != k.ID || got.Name != k.Name || got.Owner.Name != k.Owner.Name {
					t.Errorf("%s stands for %+v", hash, got)
				}
				rows := must(db.QueryContext(ctx, find, hash))(t)
				if rows.Next() {
					found = append(found, hash)
				}
				rows.Close()
			}
		}
		if want := []string{"full 1", "full 2"}; !slices.Equal(found, want) {
			t.Errorf("the release before finds %q, want %q", found, want)
		}

		if s.Adapter() == store.SQLite {
			db = s.SQLite()
		}
		must(db.ExecContext(ctx, revoke, "full"))(t)
		_, err := s.UseToken(ctx, "full 1", noon)
		wantError(t, err, fleet.Unauthorized, "unknown token")
	})
}

func TestATokenEndsWithItsOwner(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		ctx := t.Context()
		anna := must(s.CreatePerson(ctx, store.Person{Name: "anna", Roles: readerRole}))(t)
		token := store.Token{Name: "ci", Hash: "h1", OwnerID: anna.ID, Roles: rights.All()}
		must(s.CreateToken(ctx, token))(t)
		renewToken(t, s, "ci", "h2")
		if got := must(s.UseRoleToken(ctx, "h2", noon))(t); !slices.Equal(got.Owner.Roles, readerRole) {
			t.Errorf("its owner: %+v", got.Owner)
		}

		if names := must(s.RemovePerson(ctx, anna))(t); !slices.Equal(names, []string{"ci"}) {
			t.Errorf("these tokens ended: %q", names)
		}
		token.Hash = "h3"
		must(s.CreateToken(ctx, token))(t) // by a request that began before the removal
		for _, hash := range []string{"h1", "h2", "h3"} {
			_, err := s.UseToken(ctx, hash, noon)
			wantError(t, err, fleet.Unauthorized, "unknown token")
		}
	})
}

func TestOnlyOneOfTokensAndPeopleGetsAName(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		for i := range 5 {
			name := fmt.Sprint("name-", i)
			var wg sync.WaitGroup
			var created atomic.Int32
			count := func(_ any, err error) {
				if err == nil {
					created.Add(1)
				} else if fleet.KindOf(err) != fleet.Conflict {
					t.Error(err)
				}
			}
			wg.Go(func() { count(s.CreatePerson(t.Context(), store.Person{Name: name})) })
			for _, owner := range []string{"", rights.FirstAdministrator} {
				wg.Go(func() { count(s.CreateToken(t.Context(), store.Token{Name: name, Hash: name + owner, OwnerID: owner})) })
			}
			if wg.Wait(); created.Load() != 1 {
				t.Errorf("%d have the name %s", created.Load(), name)
			}
		}
	})
}

func TestOnlyOneReplicaTakesACommandLogin(t *testing.T) {
	tier.Race(t)
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		must(0, s.AddCommandLogin(t.Context(), store.CommandLogin{Hash: "h", PersonID: "anna", ExpiresAt: noon.Add(time.Minute)}, noon))(t)
		var wg sync.WaitGroup
		var taken atomic.Int32
		for range 3 {
			wg.Go(func() {
				if _, err := s.TakeCommandLogin(t.Context(), "h", noon); err == nil {
					taken.Add(1)
				}
			})
		}
		if wg.Wait(); taken.Load() != 1 {
			t.Errorf("it was taken %d times", taken.Load())
		}
	})
}

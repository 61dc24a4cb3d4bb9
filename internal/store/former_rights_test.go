package store_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

func TestEveryWayToLoseRightsLeavesAKeyHolder(t *testing.T) {
	storetest.EachStore(t, func(t *testing.T, s *store.Store) {
		ctx := t.Context()
		do := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		must(s.CreatePerson(ctx, store.Person{Name: "stays", Roles: rights.All(), LoginAt: noon}))(t)
		must(s.RemovePerson(ctx, must(s.CreatePerson(ctx, store.Person{Name: "removed", Roles: rights.All()}))(t)))(t)
		must(s.RemovePerson(ctx, must(s.CreatePerson(ctx, store.Person{Name: "reader", Roles: readerRole}))(t)))(t)
		do(s.SetPersonRoles(ctx, must(s.CreatePerson(ctx, store.Person{Name: "demoted", Roles: rights.All()}))(t), readerRole))

		do(s.SetGroup(ctx, store.Group{Name: "ops", Roles: rights.All()}, nil))
		member := must(s.CreateIdentity(ctx, store.SignOnIdentity{Issuer: "i", Subject: "s", Name: "member", Groups: []string{"ops"}, ConfirmBy: noon}))(t)
		must(s.ChangeIdentity(ctx, member.ID, func(i *store.SignOnIdentity) { i.Groups = nil }))(t)

		for _, name := range []string{"revoked", "unused"} {
			must(s.CreateToken(ctx, store.Token{Name: name, Hash: name}))(t)
		}
		must(s.UseToken(ctx, "revoked", noon))(t)
		do(s.RemoveToken(ctx, "revoked"))
		do(s.RemoveToken(ctx, "unused"))
		do(s.DisableFirstAdministrator(ctx))

		var got []string
		for _, h := range must(s.KeyHolders(ctx))(t) {
			got = append(got, fmt.Sprint(h.Holder, " ", h.Until.IsZero()))
		}
		slices.Sort(got)
		if want := []string{"admin false", "demoted false", "member false", "removed false", "stays true", "token revoked false"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

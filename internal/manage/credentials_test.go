package manage_test

import (
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// New credentials must work, belong to no other account, and list the account's servers.
func TestNewCredentialsMustListTheSameServers(t *testing.T) {
	l := newLab(t)
	l.RentServers(t, "db-1")
	ctx := t.Context()
	robot, err := l.Store.Account(ctx, ok(l.Store.Server(ctx, "db-1"))(t).AccountID)
	must(t, err)
	for _, tc := range []struct {
		why  string
		to   client.Credentials
		kind fleet.Kind
		says string
	}{
		{"none", client.Credentials{}, fleet.Invalid, "requires a webservice user"},
		{"wrong ones", client.Credentials{User: login, Password: "another"}, fleet.Unauthorized, "new credentials of account"},
	} {
		if _, err := l.RotateCredentials(ctx, "test", robot.ID, tc.to); fleet.KindOf(err) != tc.kind || !strings.Contains(err.Error(), tc.says) {
			t.Errorf("%s: %v", tc.why, err)
		}
	}

	must(t, l.Store.RecordAccountCheck(ctx, robot.ID, time.Now(), "401"))
	after, err := l.RotateCredentials(ctx, "test", robot.ID, client.Credentials{User: login, Password: password})
	if err != nil || after.Problem != "" {
		t.Fatalf("the right ones: %+v, %v", after, err)
	}

	kept, err := l.Store.Account(ctx, robot.ID)
	if err != nil || kept.Password != password || kept.Problem != "" {
		t.Errorf("kept is a password of %d characters, problem %q, %v", len(kept.Password), kept.Problem, err)
	}

	// A valid login with different servers.
	elsewhere, err := l.Store.CreateAccount(ctx, fleet.Account{Name: "elsewhere", Provider: fleet.HetznerCloud, Token: strings.Repeat("x", 64)})
	must(t, err)
	_, err = l.Store.SyncServers(ctx, elsewhere.ID, []fleet.Server{{ProviderID: "4711", Name: "cloud-1", Provider: fleet.HetznerCloud}}, nil, time.Now())
	must(t, err)
	if _, err := l.RotateCredentials(ctx, "test", "elsewhere", client.Credentials{Token: token}); fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error(), "none of its 1 servers") {
		t.Errorf("another project: %v", err)
	}
}

func TestBudgetsReportRemainingCallsAndRefillTime(t *testing.T) {
	l := newLab(t)
	l.RentServers(t, "db-1")
	ctx := t.Context()
	id := ok(l.Store.Server(ctx, "db-1"))(t).AccountID
	now := time.Now()
	for range 3 {
		_, err := l.Store.TakeCall(ctx, id, "robot POST /reset", 50, time.Hour, false, now)
		must(t, err)
	}

	all, err := l.Budgets(ctx, id)
	must(t, err)
	found := false
	for _, b := range all {
		if b.Group == "robot POST /reset" {
			found = true
			if b.Remaining() != 47 || b.RefilledAt.Sub(now).Round(time.Minute) != time.Hour {
				t.Errorf("%+v: %d left", b, b.Remaining())
			}
		} else if b.Used != 0 || !b.RefilledAt.IsZero() || b.Limit.Calls == 0 || b.Description == "" {
			t.Errorf("unused: %+v", b)
		}
	}

	if !found || len(all) < 5 {
		t.Errorf("budgets: %+v", all)
	}
}

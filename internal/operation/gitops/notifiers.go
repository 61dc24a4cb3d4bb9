package gitops

import (
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/store"
)

func (a *applier) stageNotifier(_ context.Context, doc fleetfile.Notifier) (id string, err error) {
	old, exists := findIn(a.before.notifiers, func(n fleet.Notifier) bool { return n.Name == doc.Name })
	n := old
	if !exists {
		if err := fleet.CheckName("alert channel", doc.Name); err != nil {
			return "", fleetfile.AtField("name", err)
		}
		n = fleet.Notifier{ID: fleet.NewID(), Name: doc.Name, Kind: fleet.NotifierKind(doc.Via), CreatedAt: a.m.Now()}
	}
	if err := a.claim(kindNotifier, doc.Name, n.ID); err != nil {
		return "", err
	}
	if n.Kind != fleet.NotifierKind(doc.Via) {
		return "", fleetfile.AtField("via", fleet.Errorf(fleet.Invalid, "alert channel %s has type %s, which cannot change", n.Name, n.Kind).WithHint("use another name for the new channel"))
	}

	if n.Address, err = a.resolveRequired("address", doc.Address, old.Address); err != nil {
		return "", err
	}
	n.Address, n.QuietHours, n.TimeZone, n.UrgentOnly = strings.TrimSpace(n.Address), doc.Quiet, doc.TimeZone, doc.UrgentOnly
	if exists && n.Address == old.Address && slices.Equal(n.QuietHours, old.QuietHours) && n.TimeZone == old.TimeZone && n.UrgentOnly == old.UrgentOnly {
		return n.ID, nil
	}
	if err := n.Validate(); err != nil {
		return "", err
	}

	a.after.notifiers[n.ID] = n
	if n.Address != old.Address {
		a.tests = append(a.tests, fileTest{a.current.At("address"), func(ctx context.Context) error { return a.m.SendTestMessage(ctx, n) }})
	}
	if exists {
		a.addWrite(func(ctx context.Context, e *store.Edit) error { return e.UpdateNotifier(ctx, n) })
		a.addEvent("notifier.update", "notifier", n.ID, "changed "+n.Name)
	} else {
		a.addWrite(func(ctx context.Context, e *store.Edit) error { return e.CreateNotifier(ctx, n) })
		a.addEvent("notifier.add", "notifier", n.ID, "added "+n.Name+" ("+string(n.Kind)+")")
	}
	return n.ID, nil
}

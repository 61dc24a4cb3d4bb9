package manage

import (
	"context"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
)

// AddNotifier stores a notifier after a test message has been delivered to it.
func (m *Manager) AddNotifier(ctx context.Context, actor string, settings client.NewNotifier) (fleet.Notifier, error) {
	n := field.Convert[fleet.Notifier](settings)
	n.QuietHours = settings.Quiet
	if err := n.Validate(); err != nil {
		return n, err
	}
	if err := m.SendTestMessage(ctx, n); err != nil {
		return n, err
	}
	n, err := m.Store.CreateNotifier(ctx, n)
	if err != nil {
		return n, err
	}
	return n, m.Store.Audit(ctx, actor, "notifier.add", "notifier", n.ID, "added "+n.Name+" ("+string(n.Kind)+")")
}

// ChangeNotifier updates a notifier. A new address is stored only after a test message has been delivered to it.
func (m *Manager) ChangeNotifier(ctx context.Context, actor, ref string, change client.NotifierUpdate) (fleet.Notifier, error) {
	old, err := m.Store.Notifier(ctx, ref)
	if err != nil {
		return old, err
	}
	n := old
	for _, f := range []struct{ to, from *string }{{&n.Name, change.Name}, {&n.Address, change.Address}, {&n.TimeZone, change.TimeZone}} {
		if f.from != nil {
			*f.to = strings.TrimSpace(*f.from)
		}
	}
	if change.Quiet != nil {
		n.QuietHours = *change.Quiet
	}
	if change.UrgentOnly != nil {
		n.UrgentOnly = *change.UrgentOnly
	}
	if err := n.Validate(); err != nil {
		return old, err
	}
	if n.Address != old.Address {
		if err := m.SendTestMessage(ctx, n); err != nil {
			return old, err
		}
	}
	if err := m.Store.UpdateNotifier(ctx, n); err != nil {
		return old, err
	}
	if n.Address != old.Address {
		n.Problem = ""
		if err := m.Store.SetNotifierProblem(ctx, n.ID, ""); err != nil {
			return n, err
		}
	}
	return n, m.Store.Audit(ctx, actor, "notifier.update", "notifier", n.ID, "changed "+n.Name)
}

// TestNotifier sends a test message and records the result.
func (m *Manager) TestNotifier(ctx context.Context, ref string) (fleet.Notifier, error) {
	n, err := m.Store.Notifier(ctx, ref)
	if err != nil {
		return n, err
	}
	sendErr, problem := m.SendTestMessage(ctx, n), ""
	if sendErr != nil {
		problem = sendErr.Error()
	}
	if err := m.Store.SetNotifierProblem(ctx, n.ID, problem); err != nil {
		return n, err
	}
	return n, sendErr
}

func (m *Manager) RemoveNotifier(ctx context.Context, actor, ref string) error {
	n, err := m.Store.Notifier(ctx, ref)
	if err != nil {
		return err
	}
	if err := m.Store.RemoveNotifier(ctx, n.ID); err != nil {
		return err
	}
	return m.Store.Audit(ctx, actor, "notifier.remove", "notifier", n.ID, "removed "+n.Name)
}

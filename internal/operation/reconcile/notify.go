package reconcile

import (
	"context"
	"errors"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	// A notice that returns within flapWindow never ended, so a flapping node is notified once.
	flapWindow = 2 * time.Minute
	// A notice that returns after its end was sent is sent again, but at most once per renotifyInterval. An outage does not wait.
	renotifyInterval = time.Hour
)

// Notify sends each notifier one message with all notices that are new, worse or resolved. A message that was not delivered is
// sent again, together with later changes.
func (r *Reconciler) Notify(ctx context.Context) error {
	notifiers, err := r.Store.Notifiers(ctx)
	if err != nil || len(notifiers) == 0 {
		return err
	}
	notices, err := r.syncNotices(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, n := range notifiers {
		errs = append(errs, r.sendNotices(ctx, n, notices))
	}
	return errors.Join(errs...)
}

// sendNotices sends a notifier the changes that it has not received yet.
func (r *Reconciler) sendNotices(ctx context.Context, n fleet.Notifier, notices []fleet.Notice) error {
	sent, err := r.Store.SentNotices(ctx, n.ID)
	if err != nil {
		return err
	}
	before := lists.KeyBy(sent, func(t store.SentNotice) string { return t.Key })
	now := r.Now()
	quiet := n.IsQuietAt(now)
	var raised, resolved []fleet.Notice
	for _, notice := range notices {
		previous := before[notice.Key]
		resend := !previous.ResolvedSentAt.IsZero() && now.Sub(previous.SentAt) > renotifyInterval || notice.Severity > previous.Severity
		switch {
		case quiet && !notice.Urgent:
		case notice.Until.IsZero() && (previous.SentAt.IsZero() || resend) && (notice.Urgent || !n.UrgentOnly):
			raised = append(raised, notice)
		case condition.IsNews(notice.Key):
		case !notice.Until.IsZero() && now.Sub(notice.Until) >= flapWindow && !previous.SentAt.IsZero() && previous.ResolvedSentAt.IsZero():
			resolved = append(resolved, notice)
		}
	}
	if len(raised)+len(resolved) == 0 {
		return nil
	}
	if raised, err = r.Store.ClaimNotices(ctx, n.ID, raised, false); err != nil {
		return err
	}
	if resolved, err = r.Store.ClaimNotices(ctx, n.ID, resolved, true); err != nil || len(raised)+len(resolved) == 0 {
		return err
	}
	if err := r.Send(ctx, n, raised, resolved); err != nil {
		return errors.Join(err, r.Store.SetNotifierProblem(ctx, n.ID, err.Error()))
	}
	return errors.Join(r.Store.MarkNoticesSent(ctx, n.ID, raised, false), r.Store.MarkNoticesSent(ctx, n.ID, resolved, true), r.Store.SetNotifierProblem(ctx, n.ID, ""))
}

package reconcile

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/condition"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	// A notice that returns within flapWindow never ended, so a flapping node is notified once.
	flapWindow = 2 * time.Minute
	// A notice that returns after its end was sent is sent again, but at most once per renotifyInterval.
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

// syncNotices updates the stored notices and returns them, including recently resolved ones.
func (r *Reconciler) syncNotices(ctx context.Context) ([]fleet.Notice, error) {
	causes, err := manage.LoadCauses(ctx, r.Store, "")
	if err != nil {
		return nil, err
	}
	known, err := r.Store.Notices(ctx)
	if err != nil {
		return nil, err
	}

	var updated []fleet.Notice
	for _, c := range causes {
		if !c.Confirmed || c.Level == condition.Working { // an earlier notice stays as it was sent
			continue
		}
		n, err := r.noticeOf(ctx, c)
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(known, func(k fleet.Notice) bool { return k.Key == n.Key }); i >= 0 {
			k := known[i]
			if n.Severity == k.Severity && (k.Until.IsZero() || r.Now().Sub(k.Until) < flapWindow) {
				n.Since = k.Since
			}
			if n == k {
				continue
			}
		}
		updated = append(updated, n)
	}

	var resolved []string
	for _, k := range known {
		if k.Until.IsZero() && !slices.ContainsFunc(causes, func(c condition.Cause) bool { return c.ID == k.Key || c.MayHide(k.Key) }) {
			resolved = append(resolved, k.Key)
		}
	}
	if len(updated)+len(resolved) == 0 {
		return known, nil
	}
	if err := r.Store.UpdateNotices(ctx, updated, resolved); err != nil {
		return nil, err
	}
	return r.Store.Notices(ctx)
}

// sendNotices sends a notifier the changes that it has not received yet.
func (r *Reconciler) sendNotices(ctx context.Context, n fleet.Notifier, notices []fleet.Notice) error {
	sent, err := r.Store.SentNotices(ctx, n.ID)
	if err != nil {
		return err
	}
	before := map[string]store.SentNotice{}
	for _, t := range sent {
		before[t.Key] = t
	}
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

// noticeOf returns the alert for a cause, with the sentence and the first remedy that pages show.
func (r *Reconciler) noticeOf(ctx context.Context, c condition.Cause) (fleet.Notice, error) {
	n := fleet.Notice{
		Key: c.ID, Subject: c.Cluster, Headline: c.Headline(), Text: c.Sentence(r.Now().UTC()), Page: "/clusters/" + c.Cluster,
		Urgent: c.Urgent, Severity: c.Severity, Since: c.Began,
	}
	if len(c.Remedies) > 0 {
		n.Remedy, n.Command = c.Remedies[0].Label, c.Remedies[0].Command
	}

	switch c.Kind {
	case condition.KindStopped, condition.KindQuestion: // the sentence lacks the error or the question
		n.Text, n.Page = strings.TrimSpace(n.Text+" "+c.Meaning), "/operations/"+c.OperationID
		if len(c.ServerIDs) == 1 || len(c.ServerIDs) > 0 && c.Cluster == "" {
			s, err := r.Store.Server(ctx, c.ServerIDs[0])
			n.Subject = s.Name
			return n, err
		}
	case condition.KindAccount, condition.KindProviderAway:
		n.Subject, n.Text, n.Page = "account "+c.Remedies[0].Target, n.Text+" "+c.Meaning, "/accounts"
	}
	return n, nil
}

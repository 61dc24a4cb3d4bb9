package reconcile

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/condition"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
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
	now, err := r.currentNotices(ctx)
	if err != nil {
		return nil, err
	}
	known, err := r.Store.Notices(ctx)
	if err != nil {
		return nil, err
	}
	is := func(all []fleet.Notice, about string) int {
		return slices.IndexFunc(all, func(n fleet.Notice) bool { return n.Key == about })
	}
	var fresh []fleet.Notice
	var over []string
	for _, n := range now {
		if i := is(known, n.Key); i >= 0 {
			k := known[i]
			n.Unconfirmed = n.Unconfirmed && (!k.Until.IsZero() || k.Unconfirmed && n.Since.Equal(k.Since))
			if n.Unconfirmed && !k.Until.IsZero() {
				fresh = append(fresh, n)
				continue
			}
			if n.Severity == k.Severity && (k.Until.IsZero() || r.Now().Sub(k.Until) < flapWindow) {
				n.Since = k.Since
			}
			if n == k {
				continue
			}
		}
		fresh = append(fresh, n)
	}
	for _, k := range known {
		if k.Until.IsZero() && is(now, k.Key) < 0 {
			over = append(over, k.Key)
		}
	}
	if len(fresh)+len(over) == 0 {
		return known, nil
	}
	if err := r.Store.UpdateNotices(ctx, fresh, over); err != nil {
		return nil, err
	}
	return r.Store.Notices(ctx)
}

// sendNotices sends a notifier the changes that it has not received yet.
func (r *Reconciler) sendNotices(ctx context.Context, n fleet.Notifier, notices []fleet.Notice) error {
	told, err := r.Store.SentNotices(ctx, n.ID)
	if err != nil {
		return err
	}
	before := map[string]store.SentNotice{}
	for _, t := range told {
		before[t.Key] = t
	}
	now := r.Now()
	quiet := n.IsQuietAt(now)
	var begun, over []fleet.Notice
	for _, notice := range notices {
		was := before[notice.Key]
		again := !was.ResolvedSentAt.IsZero() && now.Sub(was.SentAt) > renotifyInterval || notice.Severity > was.Severity
		switch {
		case notice.Unconfirmed && notice.Until.IsZero(), quiet && !notice.Urgent:
		case notice.Until.IsZero() && (was.SentAt.IsZero() || again) && (notice.Urgent || !n.UrgentOnly):
			begun = append(begun, notice)
		case !notice.Until.IsZero() && now.Sub(notice.Until) >= flapWindow && !was.SentAt.IsZero() && was.ResolvedSentAt.IsZero():
			over = append(over, notice)
		}
	}
	if len(begun)+len(over) == 0 {
		return nil
	}
	if begun, err = r.Store.ClaimNotices(ctx, n.ID, begun, false); err != nil {
		return err
	}
	if over, err = r.Store.ClaimNotices(ctx, n.ID, over, true); err != nil || len(begun)+len(over) == 0 {
		return err
	}
	if err := r.Send(ctx, n, begun, over); err != nil {
		return errors.Join(err, r.Store.SetNotifierProblem(ctx, n.ID, err.Error()))
	}
	return errors.Join(r.Store.MarkNoticesSent(ctx, n.ID, begun, false), r.Store.MarkNoticesSent(ctx, n.ID, over, true), r.Store.SetNotifierProblem(ctx, n.ID, ""))
}

// currentNotices returns what needs a person now: operations that ask or have stopped, cluster faults, and accounts that cannot be read.
func (r *Reconciler) currentNotices(ctx context.Context) (all []fleet.Notice, err error) {
	clusters, err := r.Store.ClusterNames(ctx)
	if err != nil {
		return nil, err
	}
	if all, err = r.operationNotices(ctx, clusters); err != nil {
		return nil, err
	}
	troubles, err := r.Store.Faults(ctx, "", time.Time{})
	if err != nil {
		return nil, err
	}
	for _, t := range troubles {
		all = append(all, fleet.Notice{
			Key: strings.Join([]string{"trouble", t.ClusterID, t.ServerID, t.Node, t.Check}, "/"), Subject: clusters[t.ClusterID], Node: t.Node, Text: t.String(),
			Page: "/clusters/" + t.ClusterID + "/health", Urgent: t.Urgent, Severity: t.Severity(), Since: t.Since,
		})
	}
	accounts, err := r.Store.Accounts(ctx)
	for _, a := range accounts {
		if a.Problem != "" {
			all = append(all, fleet.Notice{Key: "account/" + a.ID, Subject: "account " + a.Name, Text: a.Problem, Page: "/accounts", Unconfirmed: true, Since: a.CheckedAt})
		}
	}
	slices.SortFunc(all, func(a, b fleet.Notice) int { return strings.Compare(a.Key, b.Key) })
	return all, err
}

// operationNotices returns a notice for each operation that waits for a person.
func (r *Reconciler) operationNotices(ctx context.Context, clusters map[string]string) (all []fleet.Notice, err error) {
	stops, err := r.Operations.StopGroups(ctx, "")
	if err != nil || len(stops) == 0 {
		return nil, err
	}
	servers, err := r.Store.ServerNames(ctx)
	if err != nil {
		return nil, err
	}
	for _, s := range stops {
		// Operations that stopped for the same cause share the text of the first.
		is := condition.OfOperation(s.Operations[0])
		text := verb.ByKind(s.Operations[0].Kind).Noun + " " + strings.ToLower(is.Word) + ": " + is.Reason
		for _, op := range s.Operations {
			subject := servers[op.ServerID]
			if subject == "" {
				subject = clusters[op.ClusterID]
			}
			n := fleet.Notice{Key: "operation/" + op.ID + "/" + op.Step, Subject: subject, Text: text, Page: "/operations/" + op.ID, Since: op.UpdatedAt}
			if op.FinishedAt.IsZero() {
				n.Severity = op.UpdatedAt.UnixMicro() // a question after an answer is a new question
			} else {
				n.Key += op.FinishedAt.UTC().Format("/20060102T150405") // a failure after a retry is a new failure
			}
			all = append(all, n)
		}
	}
	return all, nil
}

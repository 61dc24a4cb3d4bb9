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
	current, err := r.currentNotices(ctx)
	if err != nil {
		return nil, err
	}
	known, err := r.Store.Notices(ctx)
	if err != nil {
		return nil, err
	}
	indexByKey := func(all []fleet.Notice, key string) int {
		return slices.IndexFunc(all, func(n fleet.Notice) bool { return n.Key == key })
	}
	var updated []fleet.Notice
	var resolved []string
	for _, n := range current {
		if i := indexByKey(known, n.Key); i >= 0 {
			k := known[i]
			n.Unconfirmed = n.Unconfirmed && (!k.Until.IsZero() || k.Unconfirmed && n.Since.Equal(k.Since))
			if n.Unconfirmed && !k.Until.IsZero() {
				updated = append(updated, n)
				continue
			}
			if n.Severity == k.Severity && (k.Until.IsZero() || r.Now().Sub(k.Until) < flapWindow) {
				n.Since = k.Since
			}
			if n == k {
				continue
			}
		}
		updated = append(updated, n)
	}
	for _, k := range known {
		if k.Until.IsZero() && indexByKey(current, k.Key) < 0 {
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
		case notice.Unconfirmed && notice.Until.IsZero(), quiet && !notice.Urgent:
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

// currentNotices returns what needs a person now: operations that ask or have stopped, cluster faults, and accounts that cannot be read.
func (r *Reconciler) currentNotices(ctx context.Context) (all []fleet.Notice, err error) {
	clusters, err := r.Store.ClusterNames(ctx)
	if err != nil {
		return nil, err
	}
	if all, err = r.operationNotices(ctx, clusters); err != nil {
		return nil, err
	}
	faults, err := r.Store.Faults(ctx, "", time.Time{})
	if err != nil {
		return nil, err
	}
	for _, fault := range faults {
		all = append(all, fleet.Notice{
			Key: strings.Join([]string{"trouble", fault.ClusterID, fault.ServerID, fault.Node, fault.Check}, "/"), Subject: clusters[fault.ClusterID], Node: fault.Node, Text: fault.String(),
			Page: "/clusters/" + fault.ClusterID + "/health", Urgent: fault.Urgent, Severity: fault.Severity(), Since: fault.Since,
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
func (r *Reconciler) operationNotices(ctx context.Context, clusterNames map[string]string) (all []fleet.Notice, err error) {
	stops, err := r.Operations.StopGroups(ctx, "")
	if err != nil || len(stops) == 0 {
		return nil, err
	}
	servers, err := r.Store.AllServerNames(ctx)
	if err != nil {
		return nil, err
	}
	for _, s := range stops {
		// Operations that stopped for the same cause share the text of the first.
		cond := condition.OfOperation(s.Operations[0])
		text := verb.ByKind(s.Operations[0].Kind).Noun + " " + strings.ToLower(cond.Word) + ": " + cond.Reason
		for _, op := range s.Operations {
			subject := servers[op.ServerID]
			if subject == "" {
				subject = clusterNames[op.ClusterID]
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

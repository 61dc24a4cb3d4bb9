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
	// What comes again within settle was never over: a node that comes and goes is told once.
	settle = 2 * time.Minute
	// What comes again after it was told to be over is told again, but not more often than this.
	tellAgain = time.Hour
)

// Notify tells people what needs them, when it gets worse, and when it is over: all that is new in one message, to each notifier once. A message
// that was not taken is sent again, with what has come since.
func (r *Reconciler) Notify(ctx context.Context) error {
	notifiers, err := r.Store.Notifiers(ctx)
	if err != nil || len(notifiers) == 0 {
		return err
	}
	notices, err := r.notices(ctx)
	if err != nil {
		return err
	}
	var problems []error
	for _, n := range notifiers {
		problems = append(problems, r.tell(ctx, n, notices))
	}
	return errors.Join(problems...)
}

// notices are what needs a person, and what did lately, as it is written down.
func (r *Reconciler) notices(ctx context.Context) ([]fleet.Notice, error) {
	now, err := r.needs(ctx)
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
			if n.Severity == k.Severity && (k.Until.IsZero() || r.Now().Sub(k.Until) < settle) {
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
	if err := r.Store.NoteNotices(ctx, fresh, over); err != nil {
		return nil, err
	}
	return r.Store.Notices(ctx)
}

// tell sends a notifier what it does not know yet.
func (r *Reconciler) tell(ctx context.Context, n fleet.Notifier, notices []fleet.Notice) error {
	told, err := r.Store.Told(ctx, n.ID)
	if err != nil {
		return err
	}
	before := map[string]store.Told{}
	for _, t := range told {
		before[t.About] = t
	}
	now := r.Now()
	quiet := n.IsQuietAt(now)
	var begun, over []fleet.Notice
	for _, notice := range notices {
		was := before[notice.Key]
		again := !was.Over.IsZero() && now.Sub(was.Sent) > tellAgain || notice.Severity > was.Grade
		switch {
		case notice.Unconfirmed && notice.Until.IsZero(), quiet && !notice.Urgent:
		case notice.Until.IsZero() && (was.Sent.IsZero() || again) && (notice.Urgent || !n.UrgentOnly):
			begun = append(begun, notice)
		case !notice.Until.IsZero() && now.Sub(notice.Until) >= settle && !was.Sent.IsZero() && was.Over.IsZero():
			over = append(over, notice)
		}
	}
	if len(begun)+len(over) == 0 {
		return nil
	}
	if begun, err = r.Store.ClaimTelling(ctx, n.ID, begun, false); err != nil {
		return err
	}
	if over, err = r.Store.ClaimTelling(ctx, n.ID, over, true); err != nil || len(begun)+len(over) == 0 {
		return err
	}
	if err := r.Tell(ctx, n, begun, over); err != nil {
		return errors.Join(err, r.Store.NotifierProblem(ctx, n.ID, err.Error()))
	}
	return errors.Join(r.Store.ToldNow(ctx, n.ID, begun, false), r.Store.ToldNow(ctx, n.ID, over, true), r.Store.NotifierProblem(ctx, n.ID, ""))
}

// needs are what needs a person now: operations that ask or stopped, what is not well with clusters, and accounts that cannot be read.
func (r *Reconciler) needs(ctx context.Context) (all []fleet.Notice, err error) {
	clusters, err := r.Store.ClusterNames(ctx)
	if err != nil {
		return nil, err
	}
	if all, err = r.stops(ctx, clusters); err != nil {
		return nil, err
	}
	troubles, err := r.Store.Troubles(ctx, "", time.Time{})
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

// stops are operations that wait for a person.
func (r *Reconciler) stops(ctx context.Context, clusters map[string]string) (all []fleet.Notice, err error) {
	stops, err := r.Operations.StopGroups(ctx, "")
	if err != nil || len(stops) == 0 {
		return nil, err
	}
	servers, err := r.Store.ServerNames(ctx)
	if err != nil {
		return nil, err
	}
	for _, s := range stops {
		// What is alike is said in the same words: that of the first.
		is := condition.OfOperation(s.Operations[0])
		text := verb.Of(s.Operations[0].Kind).Noun + " " + strings.ToLower(is.Word) + ": " + is.Reason
		for _, op := range s.Operations {
			subject := servers[op.ServerID]
			if subject == "" {
				subject = clusters[op.ClusterID]
			}
			n := fleet.Notice{Key: "operation/" + op.ID + "/" + op.Step, Subject: subject, Text: text, Page: "/operations/" + op.ID, Since: op.UpdatedAt}
			if op.FinishedAt.IsZero() {
				n.Severity = op.UpdatedAt.UnixMicro() // what is asked after an answer is another question
			} else {
				n.Key += op.FinishedAt.UTC().Format("/20060102T150405") // a failure after a retry is another one
			}
			all = append(all, n)
		}
	}
	return all, nil
}

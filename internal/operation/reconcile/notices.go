package reconcile

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/manage"
)

// syncNotices updates the stored notices and returns them, including recently resolved ones.
//
// A notice is sent when its cause raises an alarm that has not been reported, and is over when none of its alarms lasts. So a
// problem that moves to another cause is neither over nor new.
func (r *Reconciler) syncNotices(ctx context.Context) ([]fleet.Notice, error) {
	causes, err := manage.LoadCauses(ctx, r.Store, "")
	if err != nil {
		return nil, err
	}
	known, err := r.Store.Notices(ctx)
	if err != nil {
		return nil, err
	}

	round := newNoticeRound(causes, r.Now())
	for _, k := range known {
		round.review(k)
	}
	for _, c := range filterAlerting(causes) {
		n, err := r.noticeOf(ctx, c)
		if err != nil {
			return nil, err
		}
		round.update(n, c)
	}
	if len(round.updated)+len(round.resolved) == 0 {
		return known, nil
	}
	if err := r.Store.UpdateNotices(ctx, round.updated, round.resolved); err != nil {
		return nil, err
	}
	return r.Store.Notices(ctx)
}

// filterAlerting returns the causes that need a notice. While a remedy runs, an earlier notice stays as it was sent.
func filterAlerting(causes []condition.Cause) []condition.Cause {
	return slices.DeleteFunc(slices.Clone(causes), func(c condition.Cause) bool { return len(c.Alarms) == 0 || c.Level == condition.Working })
}

// noticeRound compares the stored notices with the current causes.
type noticeRound struct {
	now      time.Time
	outages  []condition.Cause
	alerting map[string]bool // IDs of the causes that need a notice
	lasting  map[string]bool // IDs and keys of everything that is still wrong

	known    map[string]fleet.Notice // by key
	reported map[string]bool         // alarms of open notices that have outlasted their cause

	updated  []fleet.Notice
	resolved []string
}

func newNoticeRound(causes []condition.Cause, now time.Time) *noticeRound {
	round := &noticeRound{now: now, alerting: map[string]bool{}, lasting: map[string]bool{}, known: map[string]fleet.Notice{}, reported: map[string]bool{}}
	for _, c := range causes {
		for _, key := range slices.Concat([]string{c.ID}, c.Alarms, c.Covers) {
			round.lasting[key] = true
		}
		if c.IsOutage() {
			round.outages = append(round.outages, c)
		}
	}
	for _, c := range filterAlerting(causes) {
		round.alerting[c.ID] = true
	}
	return round
}

// review takes in a stored notice, and resolves it if none of its problems lasts.
func (r *noticeRound) review(k fleet.Notice) {
	r.known[k.Key] = k
	if !k.Until.IsZero() || r.alerting[k.Key] {
		return
	}
	alarms, lasts := r.currentAlarms(k), r.lasting[k.Key] || r.isHidden(k)
	for alarm, endedAt := range alarms {
		if endedAt == 0 {
			r.reported[alarm], lasts = true, true
		}
	}
	switch {
	case !lasts:
		r.resolved = append(r.resolved, k.Key)
	case len(k.Alarms) > 0 && !maps.Equal(alarms, k.Alarms): // an earlier release may still be updating its own notices
		k.Alarms = alarms
		r.updated = append(r.updated, k)
	}
}

// update stores n as the notice of c, with a higher severity if it must be sent again. Call review for all stored notices first.
func (r *noticeRound) update(n fleet.Notice, c condition.Cause) {
	k, exists := r.known[n.Key]
	isOpen := exists && k.Until.IsZero()
	if !isOpen && !slices.ContainsFunc(c.Alarms, func(alarm string) bool { return !r.reported[alarm] }) {
		return
	}
	continues := isOpen || exists && r.now.Sub(k.Until) < flapWindow

	n.Alarms, n.Severity = map[string]int64{}, k.Severity
	if exists {
		n.Alarms = r.currentAlarms(k)
	}
	isNews := c.IsOutage() && !continues
	for _, alarm := range c.Alarms {
		if _, had := n.Alarms[alarm]; !had {
			n.Alarms[alarm], isNews = 0, isNews || !r.reported[alarm]
		}
	}
	switch {
	case isNews && exists:
		n.Severity++
	case continues:
		n.Since = k.Since
	}
	if !reflect.DeepEqual(n, k) {
		r.updated = append(r.updated, n)
	}
}

// currentAlarms returns the alarms of a stored notice as of now. An alarm that has ended is remembered for renotifyInterval, even if it
// returns meanwhile, so a flapping problem is new at most that often.
func (r *noticeRound) currentAlarms(k fleet.Notice) map[string]int64 {
	alarms := map[string]int64{}
	maps.Copy(alarms, k.Alarms)
	if len(alarms) == 0 {
		for _, alarm := range condition.InferAlarms(k) {
			alarms[alarm] = 0
		}
	}

	hidden, resolved := r.isHidden(k), !k.Until.IsZero()
	for alarm, endedAt := range alarms {
		if endedAt == 0 && resolved {
			endedAt = k.Until.Unix()
		}
		switch age := r.now.Sub(time.Unix(endedAt, 0)); {
		case endedAt == 0 && (r.lasting[alarm] || hidden):
		case endedAt == 0:
			alarms[alarm] = r.now.Unix()
		case age >= renotifyInterval:
			delete(alarms, alarm)
		case r.lasting[alarm] && (age < flapWindow || resolved): // sendNotices delays a resolved notice that returns
			alarms[alarm] = 0
		default:
			alarms[alarm] = endedAt
		}
	}
	return alarms
}

// isHidden reports whether an outage keeps the problems of a notice from being checked.
func (r *noticeRound) isHidden(k fleet.Notice) bool {
	return slices.ContainsFunc(r.outages, func(c condition.Cause) bool { return c.MayHide(k.Key) })
}

// noticeOf returns the alert for a cause, with the sentence and the first remedy that pages show.
func (r *Reconciler) noticeOf(ctx context.Context, c condition.Cause) (fleet.Notice, error) {
	n := fleet.Notice{
		Key: c.ID, Subject: c.Cluster, Headline: c.Headline(), Text: c.Sentence(r.Now().UTC()), Page: "/clusters/" + c.Cluster,
		Urgent: c.Urgent, Since: c.Began,
	}
	if len(c.Remedies) > 0 && !c.Remedies[0].LosesData { // an alert has no room for the warning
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
	case condition.KindPanic:
		n.Subject, n.Text, n.Page = "Talos Manager", n.Text+" "+c.Meaning, "/"
	case condition.KindAlone:
		n.Page = "/operations/" + c.OperationID
	case condition.KindAccount, condition.KindProviderAway:
		n.Subject, n.Text, n.Page = "account "+c.Remedies[0].Target, n.Text+" "+c.Meaning, "/accounts"
	}
	return n, nil
}

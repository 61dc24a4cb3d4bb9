package web_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// seedOutage gives prod an outage of 19 minutes two days ago, after a change, and returns its day.
func (l *lab) seedOutage(t testing.TB, c fleet.Cluster) time.Time {
	t.Helper()
	day := time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -2)
	nine := day.Add(9 * time.Hour)
	node := l.serverNamed(t, "server-3")
	_, err := l.store.AddEvent(t.Context(), fleet.Event{At: nine, Actor: "admin", Verb: "cluster.update", Subject: "cluster", TargetID: c.ID, Text: "changed the MTU"})
	must(t, err)
	must(t, l.app.Reconciler.RecordHours(t.Context()))
	minutes := fleet.MinutesBetween(nine, nine.Add(12*time.Minute), nine.Add(31*time.Minute))
	must(t, l.store.SaveHours(t.Context(), nine, []fleet.Hour{
		{SubjectID: c.ID, Start: nine, Down: minutes, Changes: 1},
		{SubjectID: node.ID, Start: nine, Down: minutes},
		{SubjectID: c.ID, Start: nine.Add(24 * time.Hour), Upgrade: "Talos v1.14.1"},
	}))
	return day
}

func TestAMomentOfTheStripOpensWithItsEventsAndLogs(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c := l.populateRunning(t)
	day := l.seedOutage(t, c)
	date, base := day.Format(time.DateOnly), "/clusters/"+c.ID

	p := l.get(t, base+"/history", http.StatusOK)
	p.assertText(t, day.Format("2 Jan")+", down for 19 min", "Talos v1.14.1")
	p.assertNoText(t, "Logs, 09:07")
	if !p.linksTo(base + "/history?at=" + date + "#moment") {
		t.Error("the outage is no link")
	}
	p = l.get(t, base+"?at="+date, http.StatusOK) // the address in earlier releases
	p.assertText(t, "09:00 admin Changed the MTU", "Logs, 09:07 to 09:36")
	logs := "/logs?from=" + date + "T09%3A07&to=" + date + "T09%3A36"
	if !p.linksTo(logs) {
		t.Errorf("no link to %s", logs)
	}
	l.get(t, logs, http.StatusOK)

	l.get(t, "/servers/server-3?at="+date, http.StatusOK).assertText(t, "down for 19 min", "Logs, 09:07 to 09:36")
	l.get(t, base+"?at=yesterday", http.StatusUnprocessableEntity).assertText(t, "is not a date")
}

func TestADayListsCausesAndTheHistoryKeepsTheirSymptoms(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	c, nodes := l.addRunningCluster(t, robot, "prod", 3, 1)
	noon := time.Now().UTC().Truncate(24 * time.Hour).Add(-12 * time.Hour)
	fault := func(v fleet.Server, check, reason string) fleet.Fault {
		return fleet.Fault{ServerID: v.ID, Node: v.Name, Check: check, Reason: reason, Urgent: true, Since: noon}
	}
	cutOff := fault(nodes[1], fleet.FaultTalos, "dial tcp")
	cutOff.Detail.Code = fleet.CutOff
	earlier := fault(nodes[1], fleet.FaultNode, "NotReady an hour before")
	earlier.Since = noon.Add(-time.Hour)
	must(t, l.store.UpdateFaults(t.Context(), c.ID, []fleet.Fault{
		fault(nodes[0], fleet.FaultTalos, "dial tcp"),
		fault(nodes[0], fleet.FaultNode, "NodeStatusUnknown"),
		cutOff,
		earlier,
		fault(nodes[3], fleet.FaultNode, "PLEG is not healthy"),
		fault(fleet.Server{}, fleet.FaultEtcd, "some members run"),
		fault(fleet.Server{}, fleet.FaultEndpoint, "dial tcp"),
		fault(fleet.Server{}, fleet.FaultAPI, "dial tcp"),
	}, nil, nil))

	p := l.get(t, "/clusters/prod?at="+noon.Format(time.DateOnly), http.StatusOK)
	p.assertText(t, "Problem "+nodes[0].Name+": the Talos API is unreachable", "Problem The endpoint is unreachable",
		"Kubernetes API: unavailable", "an hour before Ongoing", "PLEG is not healthy Ongoing")
	details := []string{"dial tcp Ongoing", "NodeStatusUnknown Ongoing", "some members run Ongoing"}
	for _, detail := range details {
		if strings.Contains(textOf(p.byID("moment")), detail) {
			t.Errorf("the day lists %q", detail)
		}
	}
	l.get(t, "/clusters/prod/history", http.StatusOK).assertText(t, details...)
}

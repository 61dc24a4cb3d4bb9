package web_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/html"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

func TestAStepIsSkipped(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	cluster := l.addWebCluster(t, 2)
	begun := time.Now().Add(-9 * time.Minute)
	writing := l.addInstall(t, "web-0", cluster, begun, 7)
	if p := l.get(t, "/operations/"+writing, http.StatusOK); p.hasForm("/operations/" + writing + "/skip") {
		t.Error("writing the image can be skipped")
	}

	id := l.addWaitingInstall(t, "web-1", cluster, begun)
	page, action := "/operations/"+id, "/operations/"+id+"/skip"
	p := l.get(t, page, http.StatusOK)
	p.assertText(t, "Impact:", "The manager does not wait for the node", "Skip “wait for Kubernetes”")
	stale := p
	p = l.submit(t, p, action, nil, http.StatusOK)

	if p.hasForm(action) {
		t.Error("it can be skipped once more")
	}
	lines := p.findAll(func(n *html.Node) bool { return n.Data == "li" && attr(n, "class") == "step skipped" })
	if len(lines) != 1 || !strings.Contains(trimmedText(lines[0]), "Skipped") || !strings.Contains(trimmedText(lines[0]), "Wait for Kubernetes") {
		t.Errorf("%d steps look skipped", len(lines))
	}

	p = l.get(t, page+"/steps", http.StatusOK)
	p.assertText(t, "Activity", "2 restarts")
	if marks := p.findAll(func(n *html.Node) bool { return attr(n, "title") == "Without “wait for Kubernetes”" }); len(marks) != 1 || textOf(marks[0]) != "Partial" {
		t.Errorf("%d rows of the timeline say that a step was skipped", len(marks))
	}
	if bars := p.findAll(func(n *html.Node) bool {
		return n.Data == "rect" && attr(n, "class") == "skipped" && attr(n, "height") == "14"
	}); len(bars) != 1 {
		t.Errorf("the timeline shows %d skipped steps", len(bars))
	}

	l.submit(t, stale, action, nil, http.StatusConflict).assertText(t, "is already being skipped")
	op, err := l.store.Operation(t.Context(), id)
	must(t, err)
	if st := op.CurrentStep(); st.State != fleet.Skipped || op.State != fleet.Pending {
		t.Errorf("it is %s at %+v", op.State, st)
	}

	events, err := l.store.Events(t.Context(), store.EventFilter{Verb: "operation.skip", TargetID: id})
	must(t, err)
	if len(events) != 1 || events[0].Actor != "admin" {
		t.Errorf("events %+v", events)
	}
}

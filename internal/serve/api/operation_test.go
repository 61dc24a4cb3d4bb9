package api_test

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestOperationsAreStartedListedAndStopped(t *testing.T) {
	l := newLab(t)
	l.addClusterWithControlPlane()
	_, err := l.InstallServer(t.Context(), "worker-1", client.InstallOptions{})
	l.assertError(err, client.Invalid, 422, "is not assigned to a cluster", "server assign")
	o, err := l.InstallServer(t.Context(), "cp-1", client.InstallOptions{Wipe: true})
	l.must(err)
	if o.Kind != "server.install" || o.Server.Name != "cp-1" || o.Cluster.Name != "prod" || o.Actor != "lab" || o.State != client.Pending {
		t.Errorf("operation %+v", o)
	}
	_, err = l.RescueServer(t.Context(), "cp-1")
	l.assertError(err, client.Conflict, 409, o.ID, "")

	s, err := l.Server(t.Context(), "cp-1")
	l.must(err)
	if s.Operation == nil || s.Operation.ID != o.ID {
		t.Errorf("the server does not say what is done to it: %+v", s.Operation)
	}
	for _, c := range []struct {
		why  string
		f    client.OperationFilter
		want int
	}{
		{"all: installing the first control plane bootstraps its cluster", client.OperationFilter{}, 2},
		{"of a server, by its name", client.OperationFilter{Server: "cp-1"}, 1},
		{"of a server that has none", client.OperationFilter{Server: "worker-1"}, 0},
		{"of a cluster", client.OperationFilter{Cluster: "prod"}, 2},
		{"of a kind", client.OperationFilter{Kind: "cluster.bootstrap"}, 1},
		{"that are not over", client.OperationFilter{States: []string{"active"}}, 2},
		{"that failed", client.OperationFilter{States: []string{"failed", "cancelled"}}, 0},
		{"one", client.OperationFilter{Limit: 1}, 1},
	} {
		got, err := l.Operations(t.Context(), c.f)
		l.must(err)
		if len(got.Items) != c.want {
			t.Errorf("%s: %d", c.why, len(got.Items))
		}
	}
	newest, err := l.Operations(t.Context(), client.OperationFilter{Limit: 1})
	l.must(err)
	older, err := l.Operations(t.Context(), client.OperationFilter{Before: newest.Items[0].ID})
	l.must(err)
	if len(older.Items) != 1 || older.Items[0].ID != o.ID {
		t.Errorf("the page before: %+v", older.Items)
	}
	_, err = l.Operations(t.Context(), client.OperationFilter{Before: "nonsense"})
	l.assertError(err, client.NotFound, 404, "nonsense", "")

	b, err := l.BootstrapCluster(t.Context(), "prod")
	l.assertError(err, client.Conflict, 409, "", "")
	if b.ID != "" {
		t.Error("a second bootstrap is started")
	}
	if o, err = l.CancelOperation(t.Context(), o.ID); err != nil {
		t.Fatal(err)
	}
	_, err = l.RetryOperation(t.Context(), newest.Items[0].ID)
	l.assertError(err, client.Conflict, 409, "has not failed", "")
}

func TestOperationsAskAndAreRetried(t *testing.T) {
	l := newLab(t)
	l.addClusterWithControlPlane()
	o, err := l.RescueServer(t.Context(), "cp-1")
	l.must(err)
	_, err = l.ApproveOperation(t.Context(), o.ID, "yes")
	l.assertError(err, client.Conflict, 409, "does not need input", "")
	question := fleet.Question{Text: "wipe S1? Answer with S1", Title: "wipe S1?", Answers: []string{"S1"}, RequireAll: true, Disks: []fleet.QuestionDisk{{Name: "S1", Disk: fleet.Disk{Name: "sda", Serial: "S1"}, LosesData: true}}}
	l.writeOperation(o.ID, workflow.Change{State: fleet.Asking, Question: &question})

	if o, err = l.Operation(t.Context(), o.ID); err != nil || o.Question != question.Text || o.Asked == nil || o.Asked.Title != "wipe S1?" || o.Asked.Disks[0].Disk.Name != "sda" {
		t.Fatalf("%+v %v", o, err)
	}
	_, err = l.ApproveOperation(t.Context(), o.ID, "")
	l.assertError(err, client.Invalid, 422, "answer", "")
	_, err = l.ApproveOperation(t.Context(), o.ID, "yes")
	l.assertError(err, client.Invalid, 422, "does not exactly match", "answer with S1")
	if o, err = l.ApproveOperation(t.Context(), o.ID, "S1"); err != nil || o.State != client.Pending || o.Question != "" || o.Asked != nil {
		t.Fatalf("%+v %v", o, err)
	}

	l.finishOperation(o.ID, fleet.Failed)
	o, err = l.Operation(t.Context(), o.ID)
	l.must(err)
	failed, ok := o.Err().(*client.Error)
	if !ok || failed.Kind != client.OperationFailed || !strings.Contains(failed.Message, "server.rescue cp-1 failed") || failed.Hint != "look at the disk" {
		t.Errorf("its error: %+v", o.Err())
	}

	if o, err = l.RetryOperation(t.Context(), o.ID); err != nil || o.State != client.Pending || o.Err() != nil {
		t.Fatalf("%+v %v", o, err)
	}
	log, err := l.OperationLog(t.Context(), o.ID, 0)
	l.must(err)
	if len(log.Items) != 2 || log.Items[1].Text != "retried by lab" {
		t.Errorf("log %+v", log.Items)
	}

	rest, err := l.OperationLog(t.Context(), o.ID, log.Items[0].Seq)
	l.must(err)
	if len(rest.Items) != 1 {
		t.Errorf("the rest of the log %+v", rest.Items)
	}
	_, err = l.OperationLog(t.Context(), "nonsense", 0)
	l.assertError(err, client.NotFound, 404, "nonsense", "")
}

// If one name is wrong, nothing starts: it may be a typo for another server in the list.
func TestSeveralInstallsAreOrderedTogether(t *testing.T) {
	l := newLab(t)
	l.addClusterWithControlPlane()
	_, err := l.InstallServers(t.Context(), client.InstallPlanRequest{Servers: []string{"cp-1", "cp-l"}})
	l.assertError(err, client.NotFound, 404, `no server "cp-l"`, "")
	if all, err := l.Operations(t.Context(), client.OperationFilter{}); err != nil || len(all.Items) != 0 {
		t.Fatalf("begun is %+v, %v", all.Items, err)
	}
	got, err := l.InstallServers(t.Context(), client.InstallPlanRequest{Servers: []string{"worker-1", "cp-1", "cp-1"}})
	l.must(err)
	if len(got.Items) != 2 || got.Items[0].Error == nil || got.Items[0].Operation != nil || got.Items[1].Operation == nil || got.Items[1].Operation.Server.Name != "cp-1" {
		t.Errorf("ordered: %+v", got.Items)
	}
}

// One request retries eight operations that failed the same way. One answer serves two identical questions if no data is lost.
func TestSimilarStoppedOperationsAreContinuedTogether(t *testing.T) {
	l := newLab(t)
	l.addClusterWithControlPlane()
	begin := func(server string, c workflow.Change) string {
		o, err := l.RescueServer(t.Context(), server)
		l.must(err)
		c.Step, c.Steps = new("reach it"), []fleet.OperationStep{{Name: "reach it", State: fleet.Running}}
		if c.State == fleet.Failed {
			c.Finished = new(time.Now())
		}
		l.writeOperation(o.ID, c)
		return o.ID
	}
	failed := func(text string) workflow.Change { return workflow.Change{State: fleet.Failed, Error: &text} }
	first, second := begin("cp-1", failed("server cp-1 at 203.0.113.10 does not answer")), begin("worker-1", failed("server worker-1 at 203.0.113.11 does not answer"))
	other := begin("metal-cp-1", failed("server metal-cp-1 has no disk"))
	alike, err := l.OperationsAlike(t.Context(), second)
	l.must(err)
	if len(alike.Items) != 2 || alike.Items[0].ID != first || alike.Items[1].ID != second {
		t.Fatalf("alike are %+v", alike.Items)
	}
	_, err = l.RetryOperations(t.Context(), client.RetryChange{}, first, "nonsense")
	l.assertError(err, client.NotFound, 404, "nonsense", "")
	if o, err := l.Operation(t.Context(), first); err != nil || o.State != client.Failed {
		t.Fatalf("an id that is none began the others: %+v %v", o, err)
	}
	done := begin("metal-worker-1", workflow.Change{State: fleet.Succeeded, Finished: new(time.Now())})
	for range 2 { // a double click
		got, err := l.RetryOperations(t.Context(), client.RetryChange{}, first, second, first, done)
		l.must(err)
		if len(got.Items) != 3 || got.Items[0].Error != nil || got.Items[1].Operation.State != client.Pending || got.Items[2].Error == nil || got.Items[2].Error.Kind != client.Conflict {
			t.Fatalf("retried: %+v", got.Items)
		}
	}
	if log, err := l.OperationLog(t.Context(), first, 0); err != nil || len(log.Items) != 1 {
		t.Errorf("it was taken up more than once: %+v %v", log.Items, err)
	}

	ask := func(lost bool) workflow.Change {
		disk := func(name string, lost bool) fleet.QuestionDisk {
			return fleet.QuestionDisk{Name: name, Disk: fleet.Disk{Name: name, SizeBytes: 512e9}, LosesData: lost}
		}
		return workflow.Change{State: fleet.Asking, Question: &fleet.Question{Text: "which disk?", Title: "which disk?", Answers: []string{"S1", "S2"}, Disks: []fleet.QuestionDisk{disk("S1", true), disk("S2", lost)}}}
	}
	l.writeOperation(first, ask(false))
	l.writeOperation(second, ask(false))
	_, err = l.RetryOperation(t.Context(), other)
	l.must(err)
	l.writeOperation(other, ask(true)) // this server has data on both disks
	o, err := l.Operation(t.Context(), first)
	l.must(err)
	if alike, err = l.OperationsAlike(t.Context(), first); err != nil || len(alike.Items) != 2 || o.Asked.Shared != "smallest" {
		t.Fatalf("alike are %+v, they share %q, %v", alike.Items, o.Asked.Shared, err)
	}
	got, err := l.ApproveOperations(t.Context(), o.Asked.Shared, first, second, other)
	l.must(err)
	if e := got.Items[2].Error; got.Items[0].Error != nil || got.Items[1].Error != nil || e == nil || e.Kind != client.Refused || !strings.Contains(e.Hint, "S1 or S2") {
		t.Fatalf("answered: %+v", got.Items)
	}
	if op, err := l.app.Store.Operation(t.Context(), first); err != nil || op.Answer != "S2" {
		t.Errorf("the blank disk is S2, chosen is %q, %v", op.Answer, err)
	}
}

func TestAStepIsSkipped(t *testing.T) {
	l := newLab(t)
	l.addClusterWithControlPlane()
	o, err := l.BootstrapCluster(t.Context(), "prod")
	l.must(err)
	last, what := "wait for the Kubernetes API", "the Kubernetes API to answer"
	begun := fleet.OperationStep{Name: last, State: fleet.Waiting, Attempts: 1, StartedAt: time.Now()}
	first := fleet.OperationStep{Name: "wait for etcd", State: fleet.Waiting, Attempts: 1, StartedAt: time.Now()}
	l.writeOperation(o.ID, workflow.Change{Step: &first.Name, WaitingFor: &what, Steps: []fleet.OperationStep{first, {Name: last, State: fleet.Pending}}})
	if o, err = l.Operation(t.Context(), o.ID); err != nil || o.Skippable != "" {
		t.Errorf("%q can be skipped: %q, %v", o.Step, o.Skippable, err)
	}
	_, err = l.SkipStep(t.Context(), o.ID, "wait for etcd")
	l.assertError(err, client.Refused, 412, "cannot be skipped", "operation cancel")
	_, err = l.SkipStep(t.Context(), o.ID, last)
	l.assertError(err, client.Conflict, 409, `is not at step "wait for the Kubernetes API", but at "wait for etcd"`, "operation show")
	_, err = l.SkipStep(t.Context(), o.ID, "")
	l.assertError(err, client.Invalid, 422, "step", "")
	_, err = l.SkipStep(t.Context(), "nonsense", last)
	l.assertError(err, client.NotFound, 404, "nonsense", "")

	l.writeOperation(o.ID, workflow.Change{Step: &last, WaitingFor: &what, Steps: []fleet.OperationStep{begun}})
	if o, err = l.Operation(t.Context(), o.ID); err != nil || !strings.Contains(o.Skippable, "The manager does not wait for the Kubernetes API") {
		t.Fatalf("%q, %v", o.Skippable, err)
	}
	if o, err = l.SkipStep(t.Context(), o.ID, last); err != nil || o.State != client.Pending || o.Steps[1].State != client.Skipped || o.Skippable != "" {
		t.Fatalf("%+v %v", o, err)
	}
	_, err = l.SkipStep(t.Context(), o.ID, last)
	l.assertError(err, client.Conflict, 409, "already being skipped", "")
	events, err := l.Events(t.Context(), client.EventFilter{Subject: "operation", Target: o.ID})
	l.must(err)
	if len(events.Items) != 1 || events.Items[0].Verb != "operation.skip" || events.Items[0].Actor != "lab" || !strings.Contains(events.Items[0].Text, last) {
		t.Errorf("events %+v", events.Items)
	}
}

// streamRecorder collects the events of a stream.
type streamRecorder struct {
	mu      sync.Mutex
	texts   []string
	states  []string
	lost    int
	seqs    []int64
	updated chan struct{}
	done    chan error
}

func (l *lab) follow(c *client.Client, id string, after int64) *streamRecorder {
	f := &streamRecorder{updated: make(chan struct{}, 1000), done: make(chan error, 1)}
	go func() {
		f.done <- c.Follow(l.Context(), id, after, func(e client.Event) {
			f.mu.Lock()
			defer f.mu.Unlock()
			switch {
			case e.Line != nil:
				f.texts, f.seqs = append(f.texts, e.Line.Text), append(f.seqs, e.Line.Seq)
			case e.Operation != nil:
				f.states = append(f.states, e.Operation.State)
			default:
				f.lost++
			}
			f.updated <- struct{}{}
		})
	}()
	return f
}

func (r *streamRecorder) waitFor(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.After(time.Minute); ; {
		r.mu.Lock()
		good := ok()
		r.mu.Unlock()
		if good {
			return
		}
		select {
		case <-r.updated:
		case <-deadline:
			t.Fatalf("no %s: %v %v, lost %d times", what, r.texts, r.states, r.lost)
		}
	}
}

func (r *streamRecorder) hasLine(text string) func() bool {
	return func() bool { return strings.Contains(strings.Join(r.texts, "|"), text) }
}

func TestAStreamSendsEveryLineOnceAndEndsWithTheOperation(t *testing.T) {
	tier.Race(t)
	l := newLab(t)
	l.addClusterWithControlPlane()
	o, err := l.RescueServer(t.Context(), "cp-1")
	l.must(err)
	l.appendLog(o.ID, "one", "two")
	f := l.follow(l.Client, o.ID, 0)
	f.waitFor(t, "first lines", f.hasLine("one|two"))
	want, fastest := "one two", time.Hour
	for i := range 5 { // a busy computer delays some lines, but polling would delay all
		line, began := fmt.Sprint("added-", i), time.Now()
		l.appendLog(o.ID, line)
		f.waitFor(t, "line that is added", f.hasLine(line))
		want, fastest = want+" "+line, min(fastest, time.Since(began))
	}
	if fastest > 900*time.Millisecond {
		t.Errorf("the fastest line came after %s: the change was not heard of", fastest)
	}
	l.finishOperation(o.ID, fleet.Succeeded)
	if err := <-f.done; err != nil {
		t.Fatal(err)
	}

	if got := strings.Join(f.texts, " "); got != want {
		t.Errorf("lines: %s", got)
	}
	if f.states[len(f.states)-1] != client.Succeeded || f.lost != 0 {
		t.Errorf("states %v, lost %d times", f.states, f.lost)
	}

	last := f.seqs[1]
	again := l.follow(l.Client, o.ID, last)
	if err := <-again.done; err != nil || "one two "+strings.Join(again.texts, " ") != want {
		t.Errorf("resumed after %d: %v %v", last, again.texts, err)
	}

	ended, err := l.WaitOperation(t.Context(), o.ID, nil)
	if err != nil || ended.State != client.Succeeded {
		t.Errorf("waited: %+v %v", ended, err)
	}
}

func TestAStreamSurvivesBrokenConnections(t *testing.T) {
	tier.Race(t)
	l := newLab(t)
	l.addClusterWithControlPlane()
	target, err := url.Parse(l.server.URL)
	l.must(err)
	proxy := &httputil.ReverseProxy{
		FlushInterval: -1, Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) },
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}
	front := httptest.NewServer(proxy)
	t.Cleanup(front.Close)
	c, err := client.New(client.Options{URL: front.URL, Token: l.token})
	l.must(err)
	o, err := l.RescueServer(t.Context(), "cp-1")
	l.must(err)
	f := l.follow(c, o.ID, 0)
	for i, text := range []string{"one", "two", "three"} {
		l.appendLog(o.ID, text)
		f.waitFor(t, text, f.hasLine(text))
		front.CloseClientConnections()
		f.waitFor(t, "word of the lost connection", func() bool { return f.lost == i+1 })
	}

	l.appendLog(o.ID, "four")
	l.finishOperation(o.ID, fleet.Cancelled)
	if err := <-f.done; err != nil {
		t.Fatal(err)
	}

	if got := strings.Join(f.texts, " "); got != "one two three four" {
		t.Errorf("lines: %s", got)
	}
}

func TestAStreamIsRefusedAtOnce(t *testing.T) {
	tier.Race(t)
	l := newLab(t)
	err := l.Follow(t.Context(), "nonsense", 0, func(e client.Event) { t.Errorf("told %+v", e) })
	l.assertError(err, client.NotFound, 404, "nonsense", "")
	err = l.newClient("tm_wrong", "").Follow(t.Context(), "nonsense", 0, nil)
	l.assertError(err, client.Unauthorized, 401, "token", "")
	dead := httptest.NewServer(http.NotFoundHandler())
	dead.Close()
	c, err := client.New(client.Options{URL: dead.URL})
	l.must(err)
	err = c.Follow(t.Context(), "x", 0, nil)
	l.assertError(err, client.Unavailable, 0, "is unreachable", "running")
}

func TestAStreamEndsWithItsContext(t *testing.T) {
	tier.Race(t)
	l := newLab(t)
	l.addClusterWithControlPlane()
	o, err := l.RescueServer(t.Context(), "cp-1")
	l.must(err)
	ctx, cancel := context.WithCancel(t.Context())
	err = l.Follow(ctx, o.ID, 0, func(client.Event) { cancel() })
	if err != context.Canceled {
		t.Errorf("got %v", err)
	}
}

// This is the wire format that curl and a browser's EventSource see.
func TestAStreamIsServerSentEvents(t *testing.T) {
	tier.Race(t)
	l := newLab(t)
	l.addClusterWithControlPlane()
	o, err := l.RescueServer(t.Context(), "cp-1")
	l.must(err)
	l.appendLog(o.ID, "one", "two")
	l.finishOperation(o.ID, fleet.Succeeded)
	resp, _ := l.rawRequest("GET", "/api/v1/operations/"+o.ID+"/follow", "", "Authorization", "Bearer "+l.token, "Last-Event-ID", "1")
	if got := resp.Header.Get("Content-Type"); got != "text/event-stream" {
		t.Errorf("Content-Type %s", got)
	}
	var lines []string
	for s := bufio.NewScanner(resp.Body); s.Scan(); {
		line, _, _ := strings.Cut(s.Text(), "{")
		lines = append(lines, line)
	}
	if got, want := strings.Join(lines, "|"), "id: 2|event: log|data: ||id: 2|event: state|data: |"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

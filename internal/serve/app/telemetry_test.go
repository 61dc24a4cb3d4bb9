package app

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	traces "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// finishedOperation returns a failed operation with two steps.
func finishedOperation() fleet.Operation {
	begin := time.Date(2027, 1, 31, 12, 0, 0, 0, time.UTC)
	return fleet.Operation{
		ID: "op1", Kind: "server.install", State: fleet.Failed, Error: "no space left", CreatedAt: begin, FinishedAt: begin.Add(time.Minute),
		Steps: []fleet.OperationStep{
			{Name: "boot it", State: fleet.Succeeded, StartedAt: begin, FinishedAt: begin.Add(20 * time.Second), Attempts: 1},
			{Name: "write the image", State: fleet.Failed, Error: "no space left", StartedAt: begin.Add(20 * time.Second), Attempts: 8},
		},
	}
}

func scrapeMetrics(t *testing.T) string {
	t.Helper()
	a := openReleased(t, "testdata/released/39d8bdb")
	clusters, err := a.Store.Clusters(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := a.Store.AddBackup(t.Context(), fleet.Backup{ID: "b", ClusterID: clusters[0].ID, At: time.Now()}); err != nil {
		t.Fatal(err)
	}
	running := fleet.Operation{ID: fleet.NewID(), Kind: "cluster.backup", Actor: "test", ClusterID: clusters[0].ID}
	if err := a.Store.CreateOperation(t.Context(), running, []byte("{}")); err != nil {
		t.Fatal(err)
	}
	if err := a.Store.SetBackupPlan(t.Context(), fleet.BackupPlan{ClusterID: clusters[0].ID, Destination: "/backups", Interval: 7 * 24 * time.Hour}); err != nil {
		t.Fatal(err)
	}
	if err := a.Store.MarkChecked(t.Context(), clusters[0].ID, 0, -time.Hour); err != nil {
		t.Fatal(err)
	}
	saveSamples(t, a)
	a.telemetry.RecordOperation(finishedOperation())

	ask := func(login bool) (int, string) {
		r := httptest.NewRequest(http.MethodGet, "/metrics", nil)
		if login {
			r.SetBasicAuth("admin", "x")
		}
		w := httptest.NewRecorder()
		a.Handler.ServeHTTP(w, r)
		return w.Code, w.Body.String()
	}
	if code, text := ask(false); code != http.StatusUnauthorized || strings.Contains(text, "talos_manager_") {
		t.Errorf("a stranger gets %d: %s", code, text)
	}
	code, text := ask(true)
	if code != http.StatusOK {
		t.Fatalf("%d: %s", code, text)
	}
	return text
}

// A server that awaits its install is not a lost node, and a cluster without a backup plan is not missing a backup.
func TestMetricsOmitExpectedStates(t *testing.T) {
	a := openReleased(t, "testdata/released/39d8bdb")
	clusters, err := a.Store.Clusters(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	wants := func(why, figure string, want bool) {
		t.Helper()
		r := httptest.NewRequest(http.MethodGet, "/metrics", nil)
		r.SetBasicAuth("admin", "x")
		w := httptest.NewRecorder()
		a.Handler.ServeHTTP(w, r)
		if strings.Contains(w.Body.String(), "\n"+figure) != want {
			t.Errorf("%s: it is not %t that there is %s", why, want, figure)
		}
	}

	server, err := a.Store.Server(t.Context(), "worker-1")
	if err != nil {
		t.Fatal(err)
	}
	node := `talos_manager_node_ready{cluster="demo",node="worker-1",role="worker"} `
	for _, of := range []struct {
		state  fleet.State
		figure string
		want   bool
	}{
		{fleet.Unhealthy, node + "0", true}, {fleet.Broken, node + "0", true}, {fleet.Ready, node + "1", true}, {fleet.Known, node, false}, {fleet.Installing, node, false},
	} {
		if err := a.Store.SetState(t.Context(), server.ID, server.State, of.state); err != nil {
			t.Fatal(err)
		}
		server.State = of.state
		wants(string(of.state), of.figure, of.want)
	}

	cost := `talos_manager_monthly_cost{cluster="demo",currency="EUR",pool="",scope="cluster"} `
	wants("no price is known", cost, false)
	wants("no price is known", `talos_manager_cost_incomplete{cluster="",pool="",scope="fleet"} 1`, true)
	volumes := fleet.BilledResource{Owner: server.Assignment.ClusterID, Count: 3, Each: fleet.Price{Net: "1.5", Currency: "EUR"}}
	bill := fleet.Bill{AccountID: server.AccountID, Resources: []fleet.BilledResource{volumes}}
	if err := a.Store.SaveBill(t.Context(), bill); err != nil {
		t.Fatal(err)
	}
	wants("some prices are known", cost+"4.5", true)

	due := `talos_manager_cluster_backup_due_timestamp_seconds{cluster="`
	wants("there is no plan", due, false)
	for _, c := range clusters {
		if err := a.Store.SetBackupPlan(t.Context(), fleet.BackupPlan{ClusterID: c.ID, Destination: "/backups", Interval: 7 * 24 * time.Hour}); err != nil {
			t.Fatal(err)
		}
	}
	wants("no backup was made yet", due+`demo"} 1.`, true)
	wants("its etcd does not run yet", due+"second", false)
}

func runPromtool(t *testing.T, in string, args ...string) {
	t.Helper()
	tier.Integration(t, tier.Tools)
	if _, err := exec.LookPath("promtool"); err != nil {
		tier.Missing(t, "%v", err)
	}
	c := exec.CommandContext(t.Context(), "promtool", args...)
	c.Stdin = strings.NewReader(in)
	if out, err := c.CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

func TestMetricsFollowPrometheusConventions(t *testing.T) {
	text := scrapeMetrics(t)
	for _, want := range []string{
		`talos_manager_build_info{version="test"} 1`, `talos_manager_operations_ended_total{kind="server.install",state="failed"} 1`,
		`talos_manager_operations_ended_total{kind="cluster.backup",state="failed"} 0`, // an alert needs the zero to see an increase
		`talos_manager_operation_step_duration_seconds_sum{kind="server.install",step="boot it"} 20`, `talos_manager_operations_active{kind="cluster.backup",state="pending"} 1`,
		`talos_manager_certificate_authority_expiry_timestamp_seconds{authority="etcd",cluster="`,
		`talos_manager_database_writable 1`, `talos_manager_cluster_state_stale{cluster="demo"} 1`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("there is no %s in\n%s", want, text)
		}
	}
	runPromtool(t, text, "check", "metrics")
}

func TestAlertsFireWhenTheyShould(t *testing.T) {
	runPromtool(t, "", "check", "rules", "../../../deploy/prometheus/alerts.yaml")
	runPromtool(t, "", "test", "rules", "testdata/prometheus/alerts.yaml")
}

// Alerts and panels only use metrics that exist.
func TestDashboardAndAlertsUseExistingMetrics(t *testing.T) {
	text := scrapeMetrics(t)
	name := regexp.MustCompile(`talos_manager_[a-z_]+`)
	for _, file := range []string{"../../../deploy/prometheus/alerts.yaml", "../../../deploy/grafana/talos-manager.json"} {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(file, ".json") && !json.Valid(content) {
			t.Errorf("%s is no JSON", file)
		}
		names := name.FindAllString(string(content), -1)
		if len(names) < 9 {
			t.Errorf("%s asks for %d figures only", file, len(names))
		}
		for _, n := range names {
			if !strings.Contains(text, "\n"+n+"{") && !strings.Contains(text, "\n"+n+" ") {
				t.Errorf("%s asks for %s, which nobody gives", file, n)
			}
		}
	}
}

func TestOperationsAreTraced(t *testing.T) {
	var mu sync.Mutex
	var got traces.ExportTraceServiceRequest
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		body, err := io.ReadAll(r.Body)
		if err == nil {
			err = proto.Unmarshal(body, &got)
		}
		if err != nil || r.URL.Path != "/v1/traces" {
			t.Errorf("%s: %v", r.URL.Path, err)
		}
	}))
	defer collector.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.URL)
	settings, err := Read(map[string]string{"data-dir": t.TempDir(), "password": "x"}, func(string) string { return "" }, "")
	if err != nil {
		t.Fatal(err)
	}
	a, err := New(t.Context(), settings, Options{Version: "test"})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	a.telemetry.RecordOperation(finishedOperation())
	if err := a.shutdownTracing(t.Context()); err != nil {
		t.Fatal(err)
	}

	mu.Lock()
	defer mu.Unlock()
	spans := got.GetResourceSpans()[0].GetScopeSpans()[0].GetSpans()
	if len(spans) != 3 {
		t.Fatalf("there are %d spans", len(spans))
	}
	step, whole := spans[1], spans[2]
	if whole.GetName() != "server.install" || step.GetName() != "write the image" || !bytes.Equal(step.GetParentSpanId(), whole.GetSpanId()) || step.GetStatus().GetMessage() != "no space left" ||
		whole.GetEndTimeUnixNano()-whole.GetStartTimeUnixNano() != uint64(time.Minute) {
		t.Errorf("the spans are %v", spans)
	}
}

// The collector has a private CA, requires client certificates, and does not answer the first request.
func TestTracesFollowTheVariablesOfOTLP(t *testing.T) {
	cert, key, _ := writeLocalhostCert(t, t.TempDir())
	for _, prefix := range []string{"OTEL_EXPORTER_OTLP_", "OTEL_EXPORTER_OTLP_TRACES_"} {
		t.Run(prefix, func(t *testing.T) {
			gaveUp := make(chan string, 1)
			var first sync.Once
			collector := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				io.Copy(io.Discard, r.Body)
				first.Do(func() {
					<-r.Context().Done()
					gaveUp <- r.Header.Get("Tenant")
				})
			}))
			collector.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
			collector.StartTLS()
			defer collector.Close()
			for name, value := range map[string]string{
				"ENDPOINT": collector.URL, "CERTIFICATE": cert, "CLIENT_CERTIFICATE": cert, "CLIENT_KEY": key, "TIMEOUT": "500", "HEADERS": "tenant=ops",
			} {
				t.Setenv(prefix+name, value)
			}
			t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "1")
			a := newApp(t, nowhere(t, t.TempDir()))

			op := finishedOperation()
			op.Steps = nil // one span is one request
			a.telemetry.RecordOperation(op)
			select {
			case tenant := <-gaveUp:
				if tenant != "ops" {
					t.Errorf("the header is %q", tenant)
				}
			case <-time.After(9 * time.Second): // less than the default timeout
				t.Error("no trace came, or its sender still waits")
			}
			soon, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			_ = a.shutdownTracing(soon) // the exporter waits seconds before it retries
		})
	}
}

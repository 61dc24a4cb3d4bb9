// Package telemetry exports the state of clusters and operations as Prometheus metrics and OpenTelemetry traces. It reads the
// records at each scrape, and itself counts only the operations that ended since the program started.
package telemetry

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/audit"
)

const namespace = "talos_manager"

// Telemetry counts finished operations and serves the metrics.
type Telemetry struct {
	Panics prometheus.Counter

	manager  *manage.Manager
	registry *prometheus.Registry
	ended    *prometheus.CounterVec
	steps    *prometheus.HistogramVec
	trace    func(fleet.Operation) // nil if tracing is off
}

// New returns a Telemetry. If OTEL_EXPORTER_OTLP_ENDPOINT is set, it also exports traces; closeTraces flushes and stops them.
func New(ctx context.Context, version string, m *manage.Manager, forwarder *audit.Forwarder) (t *Telemetry, closeTraces func(context.Context) error, err error) {
	t = &Telemetry{
		manager: m,
		Panics: prometheus.NewCounter(prometheus.CounterOpts{
			Namespace: namespace, Name: "panics_total", Help: "Panics that this replica has recovered from.",
		}),
		ended: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: namespace, Name: "operations_ended_total", Help: "Operations finished since the process started, by kind and final state.",
		}, []string{"kind", "state"}),
		steps: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Namespace: namespace, Name: "operation_step_duration_seconds", Help: "Duration of successful operation steps.",
			Buckets: []float64{0.1, 1, 5, 15, 60, 180, 600, 1800, 7200},
		}, []string{"kind", "step"}),
	}
	for _, kind := range verb.Kinds() { // start at zero, or Prometheus misses the first increase
		for _, state := range []fleet.OperationState{fleet.Succeeded, fleet.Failed, fleet.Cancelled} {
			t.ended.WithLabelValues(kind, string(state))
		}
	}
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Namespace: namespace, Name: "build_info", Help: "Version of the binary; always 1.", ConstLabels: prometheus.Labels{"version": version},
	})
	build.Set(1)
	registry := prometheus.NewRegistry()
	registry.MustRegister(t.ended, t.steps, build, &recordsCollector{Manager: m})
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	registry.MustRegister(auditCollector{forwarder}, t.Panics)
	t.registry = registry
	t.trace, closeTraces, err = startTracing(ctx, version)
	return t, closeTraces, err
}

// ServeHTTP serves the metrics. A caller without a global role gets only the gauges of its clusters.
func (t *Telemetry) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	registry := t.registry
	if scope := rights.ScopeOf(r.Context()); scope.Limited {
		registry = prometheus.NewRegistry()
		registry.MustRegister(&recordsCollector{t.manager, scope})
	}
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{
		ErrorLog:      slog.NewLogLogger(t.manager.Log.Handler(), slog.LevelWarn),
		ErrorHandling: promhttp.ContinueOnError, Timeout: 30 * time.Second,
	}).ServeHTTP(w, r)
}

// RecordOperation records a finished operation. op must include its steps.
func (t *Telemetry) RecordOperation(op fleet.Operation) {
	t.ended.WithLabelValues(op.Kind, string(op.State)).Inc()
	for _, s := range op.Steps {
		if s.State == fleet.Succeeded {
			t.steps.WithLabelValues(op.Kind, s.Name).Observe(s.FinishedAt.Sub(s.StartedAt).Seconds())
		}
	}
	if t.trace != nil {
		t.trace(op)
	}
}

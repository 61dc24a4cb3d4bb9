package telemetry

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/talos-manager/talos-manager/internal/manage/audit"
)

var auditUnsentDesc = newDesc("audit_entries_unsent", "Audit log entries not yet delivered to a receiver.", "receiver")

// auditCollector reads how far the receivers of the audit log are behind.
type auditCollector struct{ forwarder *audit.Forwarder }

// Describe implements prometheus.Collector.
func (auditCollector) Describe(ch chan<- *prometheus.Desc) { ch <- auditUnsentDesc }

// Collect implements prometheus.Collector.
func (c auditCollector) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	all, err := c.forwarder.Statuses(ctx)
	if err != nil {
		ch <- prometheus.NewInvalidMetric(auditUnsentDesc, err)
	}
	for _, s := range all {
		ch <- prometheus.MustNewConstMetric(auditUnsentDesc, prometheus.GaugeValue, float64(s.Unsent), s.Receiver)
	}
}

package telemetry

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/talos-manager/talos-manager/client"
)

func TestAnUnreachableNodeReportsNoRequests(t *testing.T) {
	u := client.Usage{CPU: client.ResourceUsage{Requested: new(2.0)}}
	setUsage(func(d *prometheus.Desc, _ float64, _ ...string) { t.Errorf("got %s", d) }, u)
}

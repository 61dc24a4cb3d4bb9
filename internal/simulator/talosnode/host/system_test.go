package host_test

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/host"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func cpuSeconds(t *testing.T, h *host.Host) (busy, idle float64) {
	stat, err := h.SystemStat(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	c := stat.Messages[0].CpuTotal
	return c.User + c.Nice + c.System + c.SoftIrq + c.Steal, c.Idle + c.Iowait
}

func TestCPUCountersFollowThePodsAndNeverDecrease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := controlPlaneOptions(newWorld(t))
		h, cores := host.New(o), float64(o.Machine.Cores)
		for _, c := range []struct {
			milliCPU  int64
			low, high float64
		}{{1000, 0.5, 0.9}, {1e6, cores / 2, cores}, {0, 0.01, 0.1}} {
			for range 600 {
				busyBefore, idleBefore := cpuSeconds(t, h)
				h.Load.SetPods(world.Requests{Pods: 1, MilliCPU: c.milliCPU})
				time.Sleep(time.Second)
				busy, idle := cpuSeconds(t, h)
				busy, idle = busy-busyBefore, idle-idleBefore
				if busy < c.low || busy > c.high || math.Abs(busy+idle-cores) > 1e-6 {
					t.Fatalf("with %dm requested, a second has %f busy and %f idle seconds", c.milliCPU, busy, idle)
				}
				if gauge := h.Load.Read().Cores; math.Abs(busy/gauge-1) > 0.01 {
					t.Fatalf("the counters show %f cores, but kubectl top %f", busy, gauge)
				}
			}
		}
	})
}

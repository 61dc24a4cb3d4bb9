package usage

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
)

func show(values ...*float64) string {
	texts := make([]string, len(values))
	for i, v := range values {
		if texts[i] = "?"; v != nil {
			texts[i] = fmt.Sprint(*v)
		}
	}
	return strings.Join(texts, " ")
}

func TestRatesBetweenReadings(t *testing.T) {
	reading := func(at, booted int64, busy, total float64, received uint64) Reading {
		return Reading{
			At: time.Unix(at, 0), CPU: CPU{time.Unix(booted, 0), 4, busy, total},
			Links: map[string]Traffic{"eth0": {received, received / 2}},
		}
	}
	before := reading(1000, 0, 3000, 4000, 6000)
	newLink := reading(1060, 0, 3060, 4240, 12000)
	newLink.Links["eth1"] = Traffic{1e9, 1e9}

	for _, c := range []struct {
		name        string
		before, now Reading
		want        string // cores, received, sent
		newBoot     bool
	}{
		{"a quarter busy", before, reading(1060, 0, 3060, 4240, 12000), "1 100 50", false},
		{"idle", before, reading(1060, 0, 3000, 4240, 6000), "0 0 0", false},
		{"one missed sample", before, reading(1120, 0, 3060, 4480, 12000), "0.5 50 25", false},
		{"a long gap", before, reading(5000, 0, 4000, 20000, 12000), "? ? ?", false},
		{"the first reading", Reading{}, before, "? ? ?", true},
		{"a reboot", before, reading(1060, 1030, 60, 120, 10), "2 ? ?", true},
		{"a reboot with higher counters", reading(10, 0, 30, 40, 0), reading(70, 20, 50, 200, 600), "1 ? ?", true},
		{"the node's clock was set", before, reading(1060, 30, 3060, 4240, 12000), "1 100 50", false},
		{"reset link counters", before, reading(1060, 0, 3060, 4240, 10), "1 ? ?", false},
		{"a new link", before, newLink, "1 ? ?", false},
		{"iowait decreased", before, reading(1060, 0, 3240, 4200, 6000), "4 0 0", false},
		{"no time passed", before, before, "? ? ?", false},
	} {
		s := c.now.Since(c.before)
		if got := show(s.CPU.Used, s.Received, s.Sent); got != c.want || s.Booted.IsZero() == c.newBoot {
			t.Errorf("%s: %s, want %s; booted %v", c.name, got, c.want, s.Booted)
		}
	}
}

func TestSumsCoverOnlyMeasuredNodes(t *testing.T) {
	measured := client.ResourceUsage{Used: new(1.0), Requested: new(2.0), Capacity: new(4.0)}
	unmeasured := client.ResourceUsage{Requested: new(2.0), Capacity: new(4.0)}
	s, unsampled := Sum(map[string]Sample{
		"up":   {Usage: client.Usage{CPU: measured, Memory: measured}},
		"new":  {Usage: client.Usage{CPU: unmeasured, Memory: measured}},
		"down": {Usage: client.Usage{CPU: unmeasured, Memory: unmeasured}},
	})
	got := show(s.CPU.Used, s.CPU.Requested, s.CPU.Capacity, s.Memory.Used, s.Memory.Requested, s.Memory.Capacity, s.Sent)
	if got != "? ? ? 2 4 8 ?" || unsampled != 1 {
		t.Errorf("%s, with %d unsampled", got, unsampled)
	}
}

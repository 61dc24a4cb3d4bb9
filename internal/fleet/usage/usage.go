// Package usage turns the counters of nodes into samples of their load, sums those for clusters, and defines the
// rollups that are kept. A value that was not measured is nil, never zero or an estimate.
package usage

import (
	"time"

	"github.com/talos-manager/talos-manager/client"
)

// Times between two samples.
const (
	MinInterval     = 5 * time.Second
	DefaultInterval = time.Minute
	MaxInterval     = 5 * time.Minute
)

const (
	// maxRateWindow is the longest time that a rate may cover. A longer mean is not the current load.
	maxRateWindow = MaxInterval + time.Minute
	// BootTolerance is how far the time of one boot may move. Linux derives it from the clock, which NTP adjusts.
	BootTolerance = 10 * time.Second
)

// Reading is what a node reports at one time.
type Reading struct {
	At        time.Time
	CPU       CPU
	Memory    Space
	Disk      Space              // all filesystems
	Ephemeral Space              // the part of Disk that holds images, logs and etcd
	Links     map[string]Traffic // by physical interface
}

// CPU holds the seconds that all cores have spent since the boot.
type CPU struct {
	Booted      time.Time
	Cores       int
	Busy, Total float64
}

// Space is an amount of memory or disk in bytes. The zero value is unknown.
type Space struct{ Used, Size uint64 }

// Traffic holds the byte counters of a network interface.
type Traffic struct{ Received, Sent uint64 }

// Sample is the load of a node or cluster.
type Sample struct {
	client.Usage
	Ephemeral client.ResourceUsage // only for nodes
	Booted    time.Time            // only in the first sample that shows this boot
}

// Since returns the load between an earlier reading, which may be zero, and r.
func (r Reading) Since(before Reading) Sample {
	s := Sample{Ephemeral: r.Ephemeral.usage()}
	s.Memory, s.Disk = r.Memory.usage(), r.Disk.usage()
	if r.CPU.Cores == 0 {
		return s
	}
	cores := float64(r.CPU.Cores)
	s.CPU.Capacity = &cores

	window := r.At.Sub(before.At)
	// Setting the clock moves the boot time too. A reboot moves it by more than the previous uptime.
	bootedAgain := r.CPU.Booted.Sub(before.CPU.Booted).Seconds() > before.CPU.Total/cores
	if bootedAgain || r.CPU.Total < before.CPU.Total {
		// CPU time starts at zero with the boot. Interfaces appear later, so their rates stay unknown.
		s.Booted, before, window = r.CPU.Booted, Reading{}, r.At.Sub(r.CPU.Booted)
	}
	if window <= 0 || window > maxRateWindow {
		return s
	}

	if busy, total := r.CPU.Busy-before.CPU.Busy, r.CPU.Total-before.CPU.Total; busy >= 0 && total > 0 {
		s.CPU.Used = new(min(busy/total, 1) * cores) // iowait, a part of the total, can decrease: see proc_stat(5)
	}
	s.Received, s.Sent = trafficRates(before.Links, r.Links, window)
	return s
}

func (s Space) usage() client.ResourceUsage {
	if s.Size == 0 {
		return client.ResourceUsage{}
	}
	return client.ResourceUsage{Used: new(float64(s.Used)), Capacity: new(float64(s.Size))}
}

// trafficRates returns bytes per second. They are unknown if an interface is new or its counters were reset.
func trafficRates(before, now map[string]Traffic, window time.Duration) (received, sent *float64) {
	if len(now) == 0 {
		return nil, nil
	}
	var sum Traffic
	for name, link := range now {
		old, ok := before[name]
		if !ok || link.Received < old.Received || link.Sent < old.Sent {
			return nil, nil
		}
		sum.Received += link.Received - old.Received
		sum.Sent += link.Sent - old.Sent
	}
	return new(float64(sum.Received) / window.Seconds()), new(float64(sum.Sent) / window.Seconds())
}

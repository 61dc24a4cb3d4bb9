package logs

import (
	"cmp"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
)

// Status describes the receiver and its store. Counters start at zero with the process.
type Status struct {
	Connections, Received, Stored, Lost, Rejected int64
	LostReason                                    string
	Dropped                                       int64 // UDP packets dropped by the kernel
	DroppedKnown                                  bool
	Bytes, MaxBytes                               int64
	Oldest                                        time.Time
	Nodes                                         []NodeUsage
	RejectedSenders                               []client.LogStranger
	Forward                                       *client.LogForward // nil without forwarding
}

// NodeUsage summarizes the stored logs of one node.
type NodeUsage struct {
	Node  string // see NodeKey
	Bytes int64
	Last  time.Time // time of the newest line
}

func (r *Receiver) Status() Status {
	s := Status{
		Connections: r.Connections.Load(), Received: r.Received.Load(), Stored: r.Store.Stored.Load(), Lost: r.Store.Lost.Load(),
		Bytes: r.Store.DiskUsage(), MaxBytes: r.Store.MaxBytes, Nodes: r.Store.UsageByNode(), Oldest: r.Store.OldestTime(),
	}
	s.RejectedSenders, s.Rejected = r.RejectedSenders()
	s.Dropped, s.DroppedKnown = r.DroppedPackets()
	if reason := r.Store.lostReason.Load(); reason != nil {
		s.LostReason = *reason
	}
	if f := r.Forwarder; f != nil {
		s.Forward = &client.LogForward{To: f.Name, Sent: f.Sent.Load(), Lost: f.Lost.Load(), Problem: f.LastError()}
	}
	return s
}

// UsageByNode lists the nodes that have logs, sorted by name.
func (s *Store) UsageByNode() (all []NodeUsage) {
	for _, n := range s.allNodes() {
		usage := NodeUsage{Node: n.key, Bytes: n.diskUsage()}
		n.mu.Lock()
		last := max(n.pending.last, n.writing.last)
		for _, f := range n.files {
			last = max(last, f.last)
		}
		n.mu.Unlock()
		if last > 0 {
			usage.Last = time.Unix(0, last)
			all = append(all, usage)
		}
	}
	slices.SortFunc(all, func(a, b NodeUsage) int { return cmp.Compare(a.Node, b.Node) })
	return all
}

// HasNode reports whether there are logs of a node with this ID or name.
func (s *Store) HasNode(node string) bool {
	m := matcher{nodes: []string{node}}
	return slices.ContainsFunc(s.UsageByNode(), func(usage NodeUsage) bool { return m.matchesNode(usage.Node) })
}

package logs

import (
	"slices"
	"time"
)

// Visible limits what a reader sees. It has the ID of each visible server, and the time from which its lines count; earlier ones
// come from another cluster. A nil Visible shows everything, also senders that are not servers.
type Visible map[string]time.Time

func (v Visible) hasNode(key string) bool {
	id, _ := SplitNodeKey(key)
	_, ok := v[id]
	return ok || v == nil
}

// firstTime returns the time of a node's first visible line in timeLayout, or "" if all are visible.
func (v Visible) firstTime(key string) string {
	id, _ := SplitNodeKey(key)
	if v[id].IsZero() {
		return ""
	}
	return v[id].UTC().Format(timeLayout)
}

// For returns the status without what is about other senders.
func (s Status) For(v Visible) Status {
	if v == nil {
		return s
	}
	nodes := slices.DeleteFunc(slices.Clone(s.Nodes), func(n NodeUsage) bool { return !v.hasNode(n.Node) })
	out := Status{Lost: s.Lost, LostReason: s.LostReason, MaxBytes: s.MaxBytes, Oldest: s.Oldest, Nodes: nodes}
	for _, n := range nodes {
		out.Bytes += n.Bytes
	}
	return out
}

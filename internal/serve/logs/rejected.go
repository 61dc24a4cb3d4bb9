package logs

import (
	"cmp"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/client"
)

const maxRejectedSenders = 1000

// rejectedSenders tracks the recently rejected senders.
type rejectedSenders struct {
	mu       sync.Mutex
	byAddr   map[netip.Addr]*client.LogStranger
	lines    int64
	warnedAt time.Time
}

func (s *rejectedSenders) add(from netip.Addr, name string, now time.Time, log *slog.Logger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lines++
	entry := s.byAddr[from]
	if entry == nil {
		if s.byAddr == nil || len(s.byAddr) >= maxRejectedSenders {
			s.byAddr = map[netip.Addr]*client.LogStranger{}
		}
		entry = &client.LogStranger{Address: from.String()}
		s.byAddr[from] = entry
	}
	entry.Name, entry.Last = name, now
	if entry.Lines++; now.Sub(s.warnedAt) > time.Minute {
		s.warnedAt = now
		log.Warn("rejected logs from an unknown address; to allow it, add it to node-logs-from", "from", from, "names", name, "refused", s.lines)
	}
}

// RejectedSenders returns the rejected senders, most active first, and the total number of rejected lines.
func (r *Receiver) RejectedSenders() (all []client.LogStranger, lines int64) {
	r.rejected.mu.Lock()
	defer r.rejected.mu.Unlock()
	for _, from := range slices.SortedFunc(maps.Keys(r.rejected.byAddr), netip.Addr.Compare) {
		all = append(all, *r.rejected.byAddr[from])
	}
	slices.SortStableFunc(all, func(a, b client.LogStranger) int { return cmp.Compare(b.Lines, a.Lines) })
	return all, r.rejected.lines
}

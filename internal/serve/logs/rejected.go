package logs

import (
	"cmp"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// RejectedSender is an unknown address whose lines were rejected.
type RejectedSender struct {
	From  netip.Addr
	Name  string // node tag of its last line, if any
	Lines int64
	Last  time.Time
}

const maxRejectedSenders = 1000

// rejectedSenders tracks the recently rejected senders.
type rejectedSenders struct {
	mu       sync.Mutex
	byAddr   map[netip.Addr]*RejectedSender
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
			s.byAddr = map[netip.Addr]*RejectedSender{}
		}
		entry = &RejectedSender{From: from}
		s.byAddr[from] = entry
	}
	entry.Name, entry.Last = name, now
	if entry.Lines++; now.Sub(s.warnedAt) > time.Minute {
		s.warnedAt = now
		log.Warn("logs are refused: they come from an address that is no server's; to take them, add it to the setting node-logs-from", "from", from, "names", name, "refused", s.lines)
	}
}

// RejectedSenders returns the rejected senders, most active first, and the total number of rejected lines.
func (r *Receiver) RejectedSenders() (all []RejectedSender, lines int64) {
	r.rejected.mu.Lock()
	defer r.rejected.mu.Unlock()
	for _, s := range r.rejected.byAddr {
		all = append(all, *s)
	}
	slices.SortFunc(all, func(a, b RejectedSender) int {
		return cmp.Or(cmp.Compare(b.Lines, a.Lines), a.From.Compare(b.From))
	})
	return all, r.rejected.lines
}

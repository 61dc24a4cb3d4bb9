package bootconfig

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// A wiped node asks the URL that it was installed with, although no install waits for it. Nodes of the Rails application send no
// code, and most send no UUID, so only their address tells which server they are. That is enough for an event, and never for a config.

const (
	// eventInterval is the minimum time between two events about one server, on all replicas together.
	eventInterval = time.Hour
	// recheckInterval is how often requests may cause a read of all addresses, or of one server's records.
	recheckInterval = time.Minute
	// busyRecheckInterval is shorter, because Talos asks ever more rarely: its first request after an operation must not be missed.
	busyRecheckInterval = time.Second
	recordTimeout       = 10 * time.Second
)

// reportUnexpectedRequest records that the server at source asks for a machine config. It returns false if no server has that
// address. Most calls do not touch the database, because anyone can send requests.
func (h *Handler) reportUnexpectedRequest(ctx context.Context, source string) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout) // a client that hangs up must not use up the attempt
	defer cancel()
	now := h.Now()
	if err := h.askers.refresh(ctx, h.Store, now); err != nil {
		h.Log.Warn("cannot read the addresses of servers", "error", err)
	}
	id, due := h.askers.claim(source, now)
	if !due {
		return id != ""
	}
	if err := h.recordUnexpectedRequest(ctx, id, source, now); err != nil {
		h.Log.Warn("cannot record a machine config request", "server", id, "source", source, "error", err)
	}
	return true
}

func (h *Handler) recordUnexpectedRequest(ctx context.Context, serverID, source string, now time.Time) error {
	s, err := h.Store.Server(ctx, serverID)
	if err != nil {
		return err
	}
	ops, err := h.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID, Limit: 1})
	if err != nil {
		return err
	}
	if len(ops) > 0 && !ops[0].State.IsFinal() { // a reset or an install is under way, so nobody needs the advice yet
		h.askers.postpone(s.ID, now.Add(busyRecheckInterval))
		return nil
	}

	newest, err := h.Store.AddEventOncePer(ctx, eventInterval, fleet.Event{
		At: now, Actor: "talos-manager", Verb: fleet.ConfigRequestVerb, Subject: "server", TargetID: s.ID,
		Text: s.Ref() + " requested a machine config from " + source + ", which was denied. " + s.ConfigRequestAdvice().Text,
	})
	if err != nil {
		return err
	}
	h.askers.postpone(s.ID, newest.Add(eventInterval))
	h.Log.Warn("config refused", "server", s.ID, "source", source, "why", "no install is waiting for this machine")
	return nil
}

// askers finds servers by their addresses, and remembers when each may be reported again.
type askers struct {
	mu       sync.Mutex
	loadedAt time.Time
	byPrefix map[netip.Prefix]string // server IDs; "" if several servers share the address
	next     map[string]time.Time    // by server ID
}

// refresh reads the addresses again if they are old. Concurrent requests wait, so that the first ones after a start find their server.
func (a *askers) refresh(ctx context.Context, s *store.Store, now time.Time) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now.Sub(a.loadedAt).Abs() < recheckInterval {
		return nil
	}
	a.loadedAt = now
	all, err := s.PublicAddresses(ctx)
	if err != nil {
		return err
	}

	a.byPrefix = map[netip.Prefix]string{}
	add := func(p netip.Prefix, id string) {
		if _, shared := a.byPrefix[p]; shared {
			id = ""
		}
		a.byPrefix[p] = id
	}
	for _, server := range all {
		for _, text := range []string{server.IPv4, server.IPv6} {
			if addr, err := netip.ParseAddr(text); err == nil {
				add(netip.PrefixFrom(addr, addr.BitLen()), server.ServerID)
			}
		}
		if network, err := netip.ParsePrefix(server.IPv6Net); err == nil {
			add(network.Masked(), server.ServerID)
		}
	}
	return nil
}

// claim returns the ID of the server at source, or "". If that server is due for a report, only this caller gets true.
func (a *askers) claim(source string, now time.Time) (id string, due bool) {
	addr, err := netip.ParseAddr(source)
	if err != nil {
		return "", false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	id, found := a.byPrefix[netip.PrefixFrom(addr, addr.BitLen())]
	if network, err := addr.Prefix(64); !found && err == nil {
		id = a.byPrefix[network]
	}
	if id == "" || now.Before(a.next[id]) {
		return id, false
	}

	if a.next == nil {
		a.next = map[string]time.Time{}
	}
	a.next[id] = now.Add(recheckInterval)
	return id, true
}

func (a *askers) postpone(serverID string, until time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.next[serverID] = until
}

package hetzner

import (
	"maps"
	"time"
)

// Console stands in a LedgerEntry for a person at Hetzner's web console.
const Console = "console"

// LedgerEntry is what Hetzner knows of a server that was created or deleted, whatever its clients were told.
type LedgerEntry struct {
	ID                   int64
	Name, Type, Location string
	Labels               map[string]string // at the deletion, or now
	Created, Deleted     time.Time         // by CloudOptions.Now; Deleted is zero while it exists
	// CreatedBy and DeletedBy are the caller's User-Agent, or Console. CreatedBy is "" for a machine that was added to the world.
	CreatedBy, DeletedBy string
	MonthlyCents         int // net, with its IPv4 address, at the price of its order
}

// Exists reports whether the server has not been deleted.
func (e LedgerEntry) Exists() bool { return e.Deleted.IsZero() }

// ledgerRecord is an entry, and the server that it follows until that is deleted.
type ledgerRecord struct {
	LedgerEntry
	server *cloudServer
}

// record returns the server's record, and adds one if it has none.
func (p *project) record(v *cloudServer) *ledgerRecord {
	for _, r := range p.ledger {
		if r.server == v {
			return r
		}
	}
	r := &ledgerRecord{server: v, LedgerEntry: LedgerEntry{
		ID: v.Number, Type: v.serverType.Name, Location: v.location.Name, Created: v.created, MonthlyCents: v.serverType.cents[v.location.Name],
	}}
	if v.IPv4.IsValid() {
		r.MonthlyCents += ipv4Cents
	}
	p.ledger = append(p.ledger, r)
	return r
}

func (r *ledgerRecord) entry() LedgerEntry {
	e := r.LedgerEntry
	if r.server != nil {
		e.Name, e.Labels = r.server.name, r.server.labels
	}
	e.Labels = maps.Clone(e.Labels)
	return e
}

// Ledger returns every server that was ever created or deleted in a project, in the order of the first of these.
func (cl *Cloud) Ledger(token string) (all []LedgerEntry) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	for _, r := range cl.projects[token].ledger {
		all = append(all, r.entry())
	}
	return all
}

// Bill returns the begun hours of the servers in a project's ledger, and their net price in cents. A server that is off costs
// the same. Months have 730 hours, and start with each server.
func (cl *Cloud) Bill(token string) (hours int, cents float64) {
	const month = 730
	for _, e := range cl.Ledger(token) {
		if e.Exists() {
			e.Deleted = cl.o.Now()
		}
		begun := max(1, int((e.Deleted.Sub(e.Created)+time.Hour-1)/time.Hour))
		billed := begun/month*billedHours + min(begun%month, billedHours)
		hours, cents = hours+begun, cents+float64(e.MonthlyCents*billed)/billedHours
	}
	return hours, cents
}

package mirror

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"
)

// Status is what a mirror has given, and what nodes did not get.
type Status struct {
	Registries []Registry
	Bytes      int64 // on disk
	MaxBytes   int64
	Given      int64 // bytes to nodes, of the images below
	Fetched    int64 // bytes from registries
	Images     []Image
	Strangers  []Stranger
}

// Image is what is known of the images of one name.
type Image struct {
	Name    string   // as pods have it, without a tag
	Tags    []string // that nodes asked for, the last first
	Given   int64
	Fetched int64
	Last    time.Time // when a node asked
	Lacked  string    // why a node did not get something the last time; "" if it did

	LackedAt time.Time
}

// Stranger asked and got nothing, because no node has its address.
type Stranger struct {
	Address  netip.Addr
	Requests int64
	Last     time.Time
}

// Status tells it, the image that was asked for last first.
func (m *Mirror) Status() Status {
	s := Status{Registries: m.Registries, Bytes: m.Files.DiskUsage(), MaxBytes: m.MaxBytes, Strangers: m.strangers.list()}
	m.book.mu.Lock()
	defer m.book.mu.Unlock()
	for name, e := range m.book.images {
		s.Given, s.Fetched = s.Given+e.Given, s.Fetched+e.Fetched
		tags := slices.DeleteFunc(e.newest(), func(tag string) bool { return e.Tags[tag].Data != nil })
		s.Images = append(s.Images, Image{Name: name, Tags: tags, Given: e.Given, Fetched: e.Fetched, Last: e.Last, Lacked: e.Lacked, LackedAt: e.LackedAt})
	}
	slices.SortFunc(s.Images, func(a, b Image) int { return cmp.Or(b.Last.Compare(a.Last), cmp.Compare(a.Name, b.Name)) })
	return s
}

func (s *strangers) list() []Stranger {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]Stranger, 0, len(s.all))
	for _, one := range slices.SortedFunc(maps.Values(s.all), func(a, b *Stranger) int {
		return cmp.Or(cmp.Compare(b.Requests, a.Requests), a.Address.Compare(b.Address))
	}) {
		out = append(out, *one)
	}
	return out
}

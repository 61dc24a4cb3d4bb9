package mirror

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"
)

// Status describes what a mirror has served and which requests failed.
type Status struct {
	Registries      []Registry
	Bytes           int64 // on disk
	MaxBytes        int64
	ServedBytes     int64 // to nodes, summed over Images
	FetchedBytes    int64 // from registries
	Images          []ImageStatus
	RejectedClients []RejectedClient
}

// ImageStatus holds the statistics of one repository.
type ImageStatus struct {
	Name         string   // as in a pod spec, without a tag
	Tags         []string // requested by nodes, most recent first
	ServedBytes  int64
	FetchedBytes int64
	LastRequest  time.Time
	Failure      string // why the last request failed; "" if it succeeded

	FailedAt time.Time
}

// RejectedClient is an address that was denied because it belongs to no node.
type RejectedClient struct {
	Address  netip.Addr
	Requests int64
	Last     time.Time
}

// Status returns the current status, with the most recently requested image first.
func (m *Mirror) Status() Status {
	s := Status{Registries: m.Registries, Bytes: m.Files.DiskUsage(), MaxBytes: m.MaxBytes, RejectedClients: m.rejected.list()}
	m.catalog.mu.Lock()
	defer m.catalog.mu.Unlock()
	for name, e := range m.catalog.images {
		s.ServedBytes, s.FetchedBytes = s.ServedBytes+e.ServedBytes, s.FetchedBytes+e.FetchedBytes
		tags := slices.DeleteFunc(e.tagsByLastUse(), func(tag string) bool { return e.Tags[tag].Data != nil })
		s.Images = append(s.Images, ImageStatus{Name: name, Tags: tags, ServedBytes: e.ServedBytes, FetchedBytes: e.FetchedBytes, LastRequest: e.LastRequest, Failure: e.Failure, FailedAt: e.FailedAt})
	}
	slices.SortFunc(s.Images, func(a, b ImageStatus) int {
		return cmp.Or(b.LastRequest.Compare(a.LastRequest), cmp.Compare(a.Name, b.Name))
	})
	return s
}

func (c *rejectedClients) list() []RejectedClient {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := make([]RejectedClient, 0, len(c.byAddr))
	for _, client := range slices.SortedFunc(maps.Values(c.byAddr), func(a, b *RejectedClient) int {
		return cmp.Or(cmp.Compare(b.Requests, a.Requests), a.Address.Compare(b.Address))
	}) {
		out = append(out, *client)
	}
	return out
}

package mirror

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/talos-manager/talos-manager/client"
)

// Status returns the current status, with the most recently requested image first.
func (m *Mirror) Status() client.MirrorStatus {
	s := client.MirrorStatus{
		Bytes: m.Files.DiskUsage(), MaxBytes: m.MaxBytes, Strangers: m.rejected.list(),
		Registries: []client.MirrorRegistry{}, Images: []client.MirrorImage{},
	}
	for _, r := range m.Registries {
		s.Registries = append(s.Registries, client.MirrorRegistry(r))
	}

	m.catalog.mu.Lock()
	defer m.catalog.mu.Unlock()
	for name, e := range m.catalog.images {
		s.Given, s.Fetched = s.Given+e.ServedBytes, s.Fetched+e.FetchedBytes
		tags := slices.DeleteFunc(e.tagsByLastUse(), func(tag string) bool { return e.Tags[tag].Data != nil })
		s.Images = append(s.Images, client.MirrorImage{
			Name: name, Tags: tags, Given: e.ServedBytes, Fetched: e.FetchedBytes,
			Last: e.LastRequest, Lacked: e.Failure, LackedAt: e.FailedAt,
		})
	}
	slices.SortFunc(s.Images, func(a, b client.MirrorImage) int {
		return cmp.Or(b.Last.Compare(a.Last), cmp.Compare(a.Name, b.Name))
	})
	return s
}

func (c *rejectedClients) list() []client.MirrorStranger {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := make([]client.MirrorStranger, 0, len(c.byAddr))
	for _, from := range slices.SortedFunc(maps.Keys(c.byAddr), netip.Addr.Compare) {
		out = append(out, *c.byAddr[from])
	}
	slices.SortStableFunc(out, func(a, b client.MirrorStranger) int { return cmp.Compare(b.Requests, a.Requests) })
	return out
}

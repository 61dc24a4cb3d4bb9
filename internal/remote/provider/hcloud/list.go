package hcloud

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// pageSize is the API's maximum.
const pageSize = 50

// List implements provider.Driver. Pages are numbered, so a deletion shifts later servers toward the first page, and the total
// hides that if a server is created meanwhile. List therefore reads from the last page backwards: a server that shifts is read
// twice instead of skipped.
func (d *Driver) List(ctx context.Context) (provider.Listing, error) {
	found := map[int64]provider.Server{}
	lastPage := 1
	for {
		p, err := d.readPage(ctx, lastPage, found)
		if err != nil {
			return provider.Listing{}, err
		}
		if p.NextPage == 0 {
			break
		}
		lastPage = max(p.NextPage, p.LastPage) // last_page may be null
	}
	for page := lastPage - 1; page > 0; page-- {
		if _, err := d.readPage(ctx, page, found); err != nil {
			return provider.Listing{}, err
		}
	}

	l := provider.Listing{Paged: lastPage > 1}
	for _, id := range slices.Sorted(maps.Keys(found)) {
		l.Servers = append(l.Servers, found[id])
	}
	return l, nil
}

// maxPageAttempts limits the attempts to read a page while the budget is used up.
const maxPageAttempts = 10

// readPage adds the servers of a page to found. It waits if the budget refills within seconds; otherwise busy operations would
// keep a listing of many pages from ever finishing.
func (d *Driver) readPage(ctx context.Context, page int, found map[int64]provider.Server) (*hcloud.Pagination, error) {
	var servers []*hcloud.Server
	var resp *hcloud.Response
	tries := 0
	err := wait.Until(ctx, "a Cloud API request", d.pollInterval, func(ctx context.Context) (done bool, err error) {
		servers, resp, err = d.api.Server.List(ctx, hcloud.ServerListOpts{
			ListOpts: hcloud.ListOpts{Page: page, PerPage: pageSize}, Sort: []string{"id:asc"},
		})
		tries++
		if retryAt := provider.ExhaustedUntil(err); !retryAt.IsZero() && time.Until(retryAt) < maxPageAttempts*d.pollInterval && tries < maxPageAttempts {
			return false, nil
		}
		return true, d.wrapError(ctx, err, "list servers, page %d", page)
	})
	if err != nil {
		return nil, err
	}

	if err := checkPage(page, servers, resp.Meta.Pagination); err != nil {
		return nil, err
	}
	for _, s := range servers {
		found[s.ID] = convertServer(s)
	}
	return resp.Meta.Pagination, nil
}

// checkPage rejects a page that contradicts its pagination data, because a server missing from it would be marked as gone.
func checkPage(page int, servers []*hcloud.Server, p *hcloud.Pagination) error {
	switch {
	case p == nil:
		return incompleteListError("page %d does not report whether it is the last", page)
	case p.NextPage != 0 && p.NextPage <= page:
		return incompleteListError("page %d is followed by page %d", page, p.NextPage)
	case p.NextPage != 0 && len(servers) < p.PerPage, p.NextPage == 0 && (page-1)*p.PerPage+len(servers) < p.TotalEntries:
		return incompleteListError("page %d has only %d of %d servers", page, len(servers), p.TotalEntries)
	}

	seen := map[int64]bool{}
	for _, s := range servers {
		if s.ID == 0 || seen[s.ID] {
			return incompleteListError("server %d is listed twice or has no ID", s.ID)
		}
		seen[s.ID] = true
	}
	return nil
}

func incompleteListError(format string, args ...any) error {
	return fleet.Errorf(fleet.Unavailable, "hcloud: list servers: incomplete: "+format, args...).
		WithHint("try again: servers may have been added or removed meanwhile")
}

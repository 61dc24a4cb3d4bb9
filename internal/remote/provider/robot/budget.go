package robot

import (
	"context"
	"net/http"
	"time"

	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// rateLimitFor returns the group that Robot counts a call in, and its hourly limit. Where the documentation does not say whether
// reads and writes share a counter, we assume that they do.
func rateLimitFor(method, path string) (string, provider.Limit) {
	resource := resourceOf(path)
	group, calls := "/"+resource, 500
	switch read := method == http.MethodGet; {
	case resource == "server":
		calls = 200
	case resource == "ip":
		calls = 5000
	case resource == "reset" && !read:
		group, calls = "POST /reset", 50
	case resource == "wol" && !read:
		group, calls = "POST /wol", 10
	case resource == "key" && !read:
		group, calls = "POST /key", 200
	case resource == "vswitch" && !read:
		group, calls = "POST /vswitch", 100
	}
	return "robot " + group, provider.Limit{Calls: calls, Window: time.Hour}
}

// takeMemberListBudget limits listings to about half of the 500 calls of /vswitch. Moves need the rest.
func (d *Driver) takeMemberListBudget(ctx context.Context) error {
	return provider.TakeOne(ctx, d.api.budget, "robot /vswitch in listings", provider.Limit{Calls: 240, Window: time.Hour, Refill: true})
}

// takeSingleServerBudget limits calls about single servers to 180 of the 200 calls of /server. Listings need the rest.
func (d *Driver) takeSingleServerBudget(ctx context.Context) error {
	return provider.TakeOne(ctx, d.api.budget, "robot /server/NUMBER", provider.Limit{Calls: 180, Window: time.Hour})
}

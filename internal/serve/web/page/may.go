package page

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// A page offers only what its viewer may do. May and MayAnywhere read no records, so they suit the rows of a list. The functions
// that take an address ask what its route would ask, which can cost a query for each address.

// May reports whether the viewer may do an action in a cluster, or rights.Everywhere.
func May(ctx context.Context, action, clusterID string) bool {
	rule, _ := rights.RuleOf(action)
	if rule.Everywhere {
		clusterID = rights.Everywhere
	}
	return rights.May(ctx, rule.Level, clusterID)
}

// MayAnywhere reports whether the viewer may do an action in at least one cluster.
func MayAnywhere(ctx context.Context, action string) bool {
	if May(ctx, action, rights.Everywhere) {
		return true
	}
	for _, b := range rights.CallerOf(ctx).Rights {
		if May(ctx, action, b.ClusterID) {
			return true
		}
	}
	return false
}

// MayOpen reports whether the viewer may follow a link.
func MayOpen(ctx context.Context, address string) bool {
	return mayRequest(ctx, http.MethodGet, address)
}

// MayPost reports whether the viewer may send a form to address.
func MayPost(ctx context.Context, address string) bool {
	return mayRequest(ctx, http.MethodPost, address)
}

func mayRequest(ctx context.Context, method, address string) bool {
	if hasAllRights(ctx) {
		return true
	}
	r, e := memoOf(ctx).resolve(method, address)
	return e.action == "" || mayDo(ctx, e.action, r) // "": a public route, or no address of ours
}

// MayAt reports whether the viewer may do an action to the record whose page is at address.
func MayAt(ctx context.Context, action, address string) bool {
	if hasAllRights(ctx) {
		return true
	}
	r, _ := memoOf(ctx).resolve(http.MethodGet, address)
	return mayDo(ctx, action, r)
}

func mayDo(ctx context.Context, action string, r *http.Request) bool {
	return May(ctx, action, rights.Everywhere) || MayAnywhere(ctx, action) && memoOf(ctx).authorize(ctx, action, r).err == nil
}

func hasAllRights(ctx context.Context) bool {
	return rights.May(ctx, rights.Level{Role: rights.Administrator, Secrets: true}, rights.Everywhere)
}

// WhomToAsk returns "" if MayAt reports true. Otherwise it says in two sentences what the action needs, and who has that.
func WhomToAsk(ctx context.Context, action, address string) string {
	if MayAt(ctx, action, address) {
		return ""
	}
	m := memoOf(ctx)
	r, _ := m.resolve(http.MethodGet, address)
	return m.describe(ctx, m.authorize(ctx, action, r))
}

// WhomToAskToContinue is like WhomToAsk for retrying, resuming or answering an operation. That depends on its kind and options.
func WhomToAskToContinue(ctx context.Context, operationID string) string {
	if May(ctx, "start-operation", rights.Everywhere) {
		return ""
	}
	m := memoOf(ctx)
	return m.describe(ctx, remember(m, "continue "+operationID, func() verdict {
		return tryCheck(ctx, func(ctx context.Context) error { return m.site.CheckMayContinue(ctx, operationID) })
	}))
}

// memo remembers the answers of one request until a record changes. A stream keeps it for as long as the page is open.
type memo struct {
	site *Site

	mu          sync.Mutex
	changeCount uint64
	answers     map[string]any
}

type memoKey struct{}

func (s *Site) withMemo(r *http.Request) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), memoKey{}, &memo{site: s}))
}

// memoOf panics for a context that did not come through Wrap.
func memoOf(ctx context.Context) *memo { return ctx.Value(memoKey{}).(*memo) }

func remember[T any](m *memo, key string, answer func() T) T {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now := m.site.Store.ChangeCount(); m.answers == nil || now != m.changeCount {
		m.answers, m.changeCount = map[string]any{}, now
	}
	if _, ok := m.answers[key]; !ok {
		m.answers[key] = answer()
	}
	return m.answers[key].(T)
}

// resolve returns a request for address with its pattern and path values, and its route.
func (m *memo) resolve(method, address string) (*http.Request, routeEntry) {
	to, err := url.Parse(address)
	if err != nil || !strings.HasPrefix(address, "/") {
		return &http.Request{URL: &url.URL{}}, routeEntry{}
	}
	r := &http.Request{Method: method, URL: to}
	e, _ := m.site.findRoute(r)
	return r, e
}

// verdict is the result of a check of rights.
type verdict struct {
	err     error
	missing rights.Binding // zero if err is no refusal
}

func (m *memo) authorize(ctx context.Context, action string, r *http.Request) verdict {
	return remember(m, action+" "+r.URL.Path, func() verdict {
		return tryCheck(ctx, func(ctx context.Context) error {
			_, err := m.site.Access.Authorize(r.WithContext(ctx), action)
			return err
		})
	})
}

// tryCheck runs a check of rights for the viewer. A refusal is not recorded, because nobody has tried anything.
func tryCheck(ctx context.Context, check func(context.Context) error) (out verdict) {
	caller := *rights.CallerOf(ctx)
	caller.Refuse = func(_ context.Context, need rights.Level, clusterID string) error {
		out.missing = rights.Binding{Level: need, ClusterID: clusterID}
		return fleet.Errorf(fleet.Forbidden, "this requires the role %s", need)
	}
	out.err = check(rights.WithCaller(ctx, &caller))
	return out
}

// maxPeopleToAsk limits the people that a page names.
const maxPeopleToAsk = 3

func (m *memo) describe(ctx context.Context, result verdict) string {
	if result.err == nil {
		return ""
	}
	need := result.missing
	if need.Role == "" { // the record is gone, or in a cluster that the viewer does not see
		need.Role = rights.Administrator
	}
	return remember(m, fmt.Sprint("ask ", need.Level, need.ClusterID), func() string {
		role := need.Level.String()
		hasItInACluster := slices.ContainsFunc(rights.CallerOf(ctx).Rights, func(b rights.Binding) bool {
			return b.Includes(need.Level)
		})
		if hasItInACluster && need.ClusterID == rights.Everywhere {
			role += " globally"
		}
		text := "This requires the role " + role + "."
		if people, err := m.site.Store.PeopleWith(ctx, need.Level, need.ClusterID); err == nil && len(people) > 0 {
			text += " Ask " + fleet.JoinOr(people[:min(len(people), maxPeopleToAsk)]) + "."
		}
		return text
	})
}

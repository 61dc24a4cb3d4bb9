package rights

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// FirstAdministrator is the name and the ID of the person who logs in with the manager's own password.
const FirstAdministrator = "admin"

// Login is how a caller proved who it is.
type Login string

const (
	ByPassword     Login = "password"
	ByToken        Login = "token"
	BySingleSignOn Login = "single sign-on"
)

// Way is the surface that a request came through.
type Way string

const (
	Page       Way = "page"
	API        Way = "api"
	Command    Way = "command"
	Kubeconfig Way = "kubeconfig" // the command that kubectl runs for a certificate
	Manager    Way = "manager"    // no request: a step of an operation, a policy, or the manager's own work
)

// Caller is the sender of a request.
type Caller struct {
	PersonID, Person string // the person, or the owner of the token
	Token            string // the token's name; "" if there is none
	Login            Login
	// ForPrograms marks a token that is no login on the command line. Others than its owner may know its secret.
	ForPrograms bool
	// Replaced marks the previous secret of a renewed token, during the overlap.
	Replaced bool
	Rights   Set // as of now

	Way     Way
	Address string
	Program string // the request's User-Agent
	Request string // an ID that the audit entries of one request share

	// Refuse returns the error for a level that the caller lacks in a cluster, and records the refusal.
	Refuse func(ctx context.Context, need Level, clusterID string) error
}

// Actor returns the caller's name in events and operations.
func (c *Caller) Actor() string {
	if c.Token != "" {
		return c.Token
	}
	return c.Person
}

type callerKey struct{}

// WithCaller returns a context with c, and with the scope of the clusters that c may read.
func WithCaller(ctx context.Context, c *Caller) context.Context {
	return WithScope(context.WithValue(ctx, callerKey{}, c), c.Rights.Scope(Level{Role: Reader}))
}

// CallerOf returns the caller of ctx's request, or nil for the manager's own work.
func CallerOf(ctx context.Context) *Caller {
	c, _ := ctx.Value(callerKey{}).(*Caller)
	return c
}

// May reports whether the caller has the level in a cluster, or Everywhere. Pages use it to decide what they offer.
func May(ctx context.Context, need Level, clusterID string) bool {
	c := CallerOf(ctx)
	return c == nil || c.Rights.Allows(need, clusterID)
}

// Check returns a fleet.Forbidden error unless the caller has the level in each of the clusters. Without clusters it needs the
// level Everywhere. Use cases call it where the right depends on what a request contains.
func Check(ctx context.Context, need Level, clusterIDs ...string) error {
	if len(clusterIDs) == 0 {
		clusterIDs = []string{Everywhere}
	}
	for _, id := range clusterIDs {
		if May(ctx, need, id) {
			continue
		}
		if c := CallerOf(ctx); c.Refuse != nil {
			return c.Refuse(ctx, need, id)
		}
		return fleet.Errorf(fleet.Forbidden, "this requires the role %s", need)
	}
	return nil
}

// CheckAction is Check with the rule of an action. It is for requests that do more than the action of their route.
func CheckAction(ctx context.Context, action string, clusterIDs ...string) error {
	rule, _ := RuleOf(action)
	if rule.Everywhere {
		return Check(ctx, rule.Level)
	}
	return Check(ctx, rule.Level, clusterIDs...)
}

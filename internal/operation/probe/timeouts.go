package probe

import (
	"cmp"
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// The default and the range of the setting, which is the timeout of a Query.
const (
	// DefaultTimeout is also the minimum: with less, a busy node would count as unreachable.
	DefaultTimeout = time.Duration(Query)
	// MaxTimeout lets a probe fail while a config in try mode is still in effect. A longer one could succeed after the
	// node has reverted, and hide that the config cuts the node off.
	MaxTimeout = talos.TryTimeout / 2
)

// Limit is how long a call may take at the default setting. It is a type of its own so that it cannot be used as a
// duration without Timeouts. A package that waits for many nodes together declares its own.
type Limit time.Duration

// The limits of calls to one node.
const (
	Preview = Limit(time.Second)     // a query for a prediction, which can do without the answer
	Ping    = Limit(2 * time.Second) // an attempt that is repeated; four round trips to a distant node
	Query   = Limit(3 * time.Second) // a node that takes longer counts as unreachable
	// Write is for a call that changes a node, etcd or Kubernetes. After a timeout, nobody knows whether it took
	// effect. A Query and a Write together fit in one step of an operation.
	Write  = Limit(8 * time.Second)
	Series = Limit(10 * time.Second) // up to a dozen queries, one call of the Kubernetes API, or an SSH login
	Config = Limit(15 * time.Second) // calls in which the node validates a machine config, and may apply it
)

// Timeouts turns limits into durations. The zero value has the default setting.
type Timeouts struct {
	query time.Duration
}

// NewTimeouts returns the timeouts for a setting from DefaultTimeout to MaxTimeout. Zero selects the default.
func NewTimeouts(setting time.Duration) Timeouts { return Timeouts{setting} }

// Scale returns how many times longer than the default all timeouts are.
func (t Timeouts) Scale() float64 {
	return float64(cmp.Or(t.query, DefaultTimeout)) / float64(DefaultTimeout)
}

// Timeout returns the duration of a limit.
func (t Timeouts) Timeout(l Limit) time.Duration {
	return time.Duration(float64(l) * t.Scale()).Round(time.Millisecond)
}

// TryTimeout is the timeout of the call that starts try mode. The config may cut off the reply, and the caller must
// still have time to probe the node before it reverts.
func (t Timeouts) TryTimeout() time.Duration {
	return min(t.Timeout(Config), talos.TryTimeout/3)
}

// WithTimeout is context.WithTimeout for a limit.
func (t Timeouts) WithTimeout(ctx context.Context, l Limit) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, t.Timeout(l))
}

// Query runs f, which only reads, within the limit Query.
func (t Timeouts) Query(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := t.WithTimeout(ctx, Query)
	defer cancel()
	return f(ctx)
}

// RetryMissed runs a query once more if it has timed out. One late answer must not stop an operation, or prompt the user.
func RetryMissed(ctx context.Context, query func() error) error {
	err := query()
	isMissed := errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.DeadlineExceeded
	if !isMissed || ctx.Err() != nil {
		return err
	}
	return query()
}

// Write runs f within the limit Write.
func (t Timeouts) Write(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := t.WithTimeout(ctx, Write)
	defer cancel()
	return f(ctx)
}

// Series checks with a Query that a node answers, so that a dead node costs little time. Then it runs f, which gets
// the node's version, within the limit Series.
func (t Timeouts) Series(ctx context.Context, node *talos.Node, f func(context.Context, talos.Version) error) error {
	var version talos.Version
	err := t.Query(ctx, func(ctx context.Context) (err error) {
		version, err = node.Version(ctx)
		return err
	})
	if err != nil {
		return err
	}

	ctx, cancel := t.WithTimeout(ctx, Series)
	defer cancel()
	return f(ctx, version)
}

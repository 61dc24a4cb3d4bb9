package talos

import (
	"context"

	"github.com/siderolabs/go-talos-support/support/collectors"
)

// archiveFunc is a support archive that passes each file to a function.
type archiveFunc func(name string, text []byte) error

func (f archiveFunc) Write(name string, text []byte) error { return f(name, text) }
func (archiveFunc) Close() error                           { return nil }

// CollectSupportFiles gathers a node's support bundle: its logs, its resources without secrets, and what runs on it. It calls
// write for each file, and onError for each item that could not be collected.
func (n *Node) CollectSupportFiles(ctx context.Context, write func(name string, text []byte) error, onError func(action string, err error)) error {
	all, err := collectors.GetTalosNodeCollectors(ctx, func(string, ...any) {}, n.c)
	if err != nil && len(all) == 0 {
		return n.wrapError("collect what helps others", err)
	}
	if err != nil {
		onError("list of what can be collected", err)
	}
	for _, c := range all {
		if err := c.Run(archiveFunc(write)); err != nil {
			onError(c.String(), err)
		}
		if ctx.Err() != nil {
			return n.wrapError("collect what helps others", ctx.Err())
		}
	}
	return nil
}

package talos

import (
	"context"
	"path"
	"regexp"

	"github.com/siderolabs/go-talos-support/support/collectors"
)

// archiveFunc is a support archive that passes each file to a function.
type archiveFunc func(name string, text []byte) error

// secretResources matches the files of resources that can hold secrets although some Talos versions do not mark them as sensitive.
// Redaction is not enough: the manager does not know the Secrets in a manifest that a node downloaded.
var secretResources = regexp.MustCompile(
	`^(manifests|extramanifestsconfigs|uniquemachinetokens|etcfilespecs|registryconfigs|extensionserviceconfigs)\..*\.yaml$`)

func (f archiveFunc) Write(name string, text []byte) error {
	if secretResources.MatchString(path.Base(name)) {
		text = []byte("# Omitted: this resource can contain secrets.\n")
	}
	return f(name, text)
}

func (archiveFunc) Close() error { return nil }

// CollectSupportFiles gathers a node's support bundle: its logs, its resources without secrets, and what runs on it. It calls
// write for each file, and onError for each item that could not be collected.
func (n *Node) CollectSupportFiles(ctx context.Context, write func(name string, text []byte) error, onError func(action string, err error)) error {
	all, err := collectors.GetTalosNodeCollectors(ctx, func(string, ...any) {}, n.c)
	if err != nil && len(all) == 0 {
		return n.wrapError("collect the support bundle", err)
	}
	if err != nil {
		onError("list of collectors", err)
	}
	for _, c := range all {
		if err := c.Run(archiveFunc(write)); err != nil {
			onError(c.String(), err)
		}
		if ctx.Err() != nil {
			return n.wrapError("collect the support bundle", ctx.Err())
		}
	}
	return nil
}

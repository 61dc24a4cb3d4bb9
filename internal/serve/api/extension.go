package api

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/image/extension"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
	"github.com/talos-manager/talos-manager/internal/store"
)

// extensionRoutes registers the routes for own extensions. Operations install and remove them.
func (a *api) extensionRoutes(h huma.API) {
	addRoute(a, h, "list-own-extensions", "GET /extensions", "List custom extensions and where they are used", a.listOwnExtensions)
	addRoute(a, h, "add-extension", "POST /extensions", "Upload a custom extension", a.addExtension, statusCreated, func(o *huma.Operation) {
		o.Description = fmt.Sprintf("The body is a tar, tar.gz or zip of the extension directory: at most %d GiB and %d files when unpacked. "+
			"Nodes are not changed. Unused extensions are deleted after %s.", extension.MaxSize>>30, extension.MaxFiles, fleet.FormatDuration(store.ExtensionRetention))
		o.RequestBody = &huma.RequestBody{Required: true, Content: binaryContent()}
	})
	addRoute(a, h, "show-own-extension", "GET /extensions/{ref}", "Show a custom extension", a.showOwnExtension)
}

// archiveInput is a request whose body is streamed.
type archiveInput struct{ data io.Reader }

// Resolve implements huma.Resolver.
func (in *archiveInput) Resolve(c huma.Context) []error {
	in.data = c.BodyReader()
	return nil
}

func (a *api) addExtension(ctx context.Context, in *archiveInput) (*body[client.AddedExtension], error) {
	e, warnings, err := a.Manager.AddExtension(ctx, access.Actor(ctx), in.data)
	if err != nil {
		httpd.DiscardFor(refusedUploadTime, in.data)
		return nil, err
	}
	all, err := a.toOwnExtensions(ctx, e)
	if err != nil {
		return nil, err
	}
	return respond(client.AddedExtension{OwnExtension: all[0], Warnings: toExtensionProblems(warnings)}, nil)
}

// refusedUploadTime is how long the rest of a refused upload is read.
const refusedUploadTime = 5 * time.Second

func (a *api) listOwnExtensions(ctx context.Context, _ *empty) (*body[client.List[client.OwnExtension]], error) {
	stored, err := a.store.Extensions(ctx)
	if err != nil {
		return nil, err
	}
	all, err := a.toOwnExtensions(ctx, stored...)
	return respond(client.List[client.OwnExtension]{Items: all}, err)
}

type ShowExtensionInput struct {
	Ref string `path:"ref" doc:"id or digest; a name selects its latest upload"`
}

func (a *api) showOwnExtension(ctx context.Context, in *ShowExtensionInput) (*body[client.OwnExtension], error) {
	e, err := a.store.Extension(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	all, err := a.toOwnExtensions(ctx, e)
	if err != nil {
		return nil, err
	}
	return respond(all[0], nil)
}

// toOwnExtensions converts extensions, and adds the clusters and servers that use them and the nodes that run them.
func (a *api) toOwnExtensions(ctx context.Context, all ...fleet.Extension) ([]client.OwnExtension, error) {
	uses, err := a.store.ExtensionUses(ctx)
	if err != nil {
		return nil, err
	}
	nodes, err := a.store.Servers(ctx, store.ServerFilter{States: fleet.NodeStates, WithoutFacts: true})
	if err != nil {
		return nil, err
	}

	out := make([]client.OwnExtension, len(all))
	for i, e := range all {
		out[i] = toOwnExtension(e)
		for _, s := range nodes {
			if s.Image.HasOwnExtension(e.ID()) {
				out[i].Nodes = append(out[i].Nodes, client.Ref{ID: s.ID, Name: s.Name, UseID: s.Ref() != s.Name})
			}
		}
		for _, u := range uses {
			if u.Extension.Digest != e.Digest {
				continue
			}
			if err := a.addExtensionOwner(ctx, &out[i], u); err != nil && fleet.KindOf(err) != fleet.NotFound { // deleted meanwhile
				return nil, err
			}
		}
	}
	return out, nil
}

func (a *api) addExtensionOwner(ctx context.Context, e *client.OwnExtension, u fleet.ExtensionUse) error {
	if u.Scope == fleet.ScopeCluster {
		c, err := a.store.Cluster(ctx, u.OwnerID)
		if err == nil {
			e.Clusters = append(e.Clusters, client.Ref{ID: c.ID, Name: c.Name})
		}
		return err
	}
	s, err := a.store.Server(ctx, u.OwnerID)
	if err == nil {
		e.Servers = append(e.Servers, client.Ref{ID: s.ID, Name: s.Name, UseID: s.Ref() != s.Name})
	}
	return err
}

func toOwnExtension(e fleet.Extension) client.OwnExtension {
	v := client.OwnExtension{
		ID: e.ID(), Name: e.Name, Version: e.Version, Author: e.Author, Description: e.Description, Digest: e.Digest,
		TalosVersions: e.TalosVersions, MinTalos: e.MinTalos, Services: e.Services, Sizes: map[string]int64{}, CreatedAt: e.CreatedAt,
	}
	for arch, size := range e.Sizes {
		v.Sizes[string(arch)] = size
	}
	return v
}

func toExtensionProblems(all extension.Problems) (out []client.ExtensionProblem) {
	for _, p := range all {
		out = append(out, client.ExtensionProblem(p))
	}
	return out
}

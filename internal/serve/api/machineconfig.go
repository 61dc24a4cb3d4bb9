package api

import (
	"context"
	"encoding/json"
	"reflect"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// jsonOrYAMLResponse documents that a route responds with JSON, or with plain YAML if the request asks for it.
func jsonOrYAMLResponse(h huma.API) func(*huma.Operation) {
	schema := h.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[client.MachineConfig](), true, "")
	return func(o *huma.Operation) {
		o.Responses["200"] = &huma.Response{Description: "OK", Content: map[string]*huma.MediaType{
			"application/json": {Schema: schema},
			"text/yaml":        {Schema: &huma.Schema{Type: "string"}},
		}}
	}
}

// showMachineConfig renders the config from the current records. A request for secrets is audited before the response is sent.
func (a *api) showMachineConfig(ctx context.Context, in *struct {
	ByRef
	Secrets bool   `query:"secrets" doc:"include secrets instead of [secret]; this is recorded in the events"`
	Running bool   `query:"running" doc:"fetch the running config from the node"`
	Accept  string `header:"Accept" hidden:"true"`
},
) (*rawResponse, error) {
	s, err := a.store.Server(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	if err := rights.Check(ctx, rights.Level{Role: rights.Reader, Secrets: in.Secrets}, s.Assignment.ClusterID); err != nil {
		return nil, err
	}
	config, err := a.renderOrFetchConfig(ctx, s, in.Running)
	if err != nil {
		return nil, err
	}

	if in.Secrets {
		err = a.store.Audit(ctx, access.Actor(ctx), "server.machine-config", "server", s.ID, "machine config of "+s.Name+" shown with secrets")
	} else {
		config.YAML, err = patches.RedactedYAML(config)
	}

	if err != nil {
		return nil, err
	}
	if strings.Contains(in.Accept, "yaml") {
		return &rawResponse{"text/yaml; charset=utf-8", config.YAML}, nil
	}
	out, err := json.Marshal(toMachineConfig(client.Ref{ID: s.ID, Name: s.Name}, config, in.Secrets))
	return &rawResponse{"application/json", append(out, '\n')}, err
}

// renderOrFetchConfig renders a server's config from the records or, if running is set, fetches it from the node.
func (a *api) renderOrFetchConfig(ctx context.Context, s fleet.Server, running bool) (config patches.ServerConfig, err error) {
	if !running {
		return a.Manager.Renderer.MachineConfig(ctx, s)
	}
	if config, err = a.Manager.Renderer.CollectInput(ctx, s); err == nil {
		config.YAML, err = a.Operations.RunningConfig(ctx, s)
	}
	return config, err
}

func toMachineConfig(server client.Ref, config patches.ServerConfig, secrets bool) client.MachineConfig {
	m := client.MachineConfig{
		Server: server, Cluster: client.Ref{ID: config.Cluster.ID, Name: config.Cluster.Name},
		Revision: config.Config.Revision, TalosVersion: config.Input.TalosVersion, KubernetesVersion: config.Input.KubernetesVersion,
		Secrets: secrets, YAML: string(config.YAML),
	}
	if config.Config.ID != "" {
		m.Config = &client.Ref{ID: config.Config.ID, Name: config.Config.Name}
	}
	return m
}

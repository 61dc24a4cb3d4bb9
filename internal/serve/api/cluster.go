package api

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/manage/takeover"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
	"github.com/talos-manager/talos-manager/internal/store"
)

func (a *api) listClusters(ctx context.Context, _ *empty) (*body[client.List[client.Cluster]], error) {
	all, err := a.store.Clusters(ctx)
	if err != nil {
		return nil, err
	}
	list, err := a.toClusters(ctx, all...)
	return respond(client.List[client.Cluster]{Items: list}, err)
}

func (a *api) showCluster(ctx context.Context, in *ByRef) (*body[client.Cluster], error) {
	c, err := a.store.Cluster(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	out, err := a.clusterResponse(ctx, c)
	if err != nil {
		return nil, err
	}
	spec, err := a.store.ClusterSpec(ctx, c.ID)
	account, _ := a.store.Account(ctx, spec.AccountID) // the caller may not see it
	out.Body.Authorities, out.Body.Spec = machineconfig.CAFingerprints(&c), clusterspec.ForAPI(spec.Of(c), account.Name)
	return out, err
}

func (a *api) clusterResponse(ctx context.Context, c fleet.Cluster) (*body[client.Cluster], error) {
	list, err := a.toClusters(ctx, c)
	if err != nil {
		return nil, err
	}
	list[0].EndpointNote, err = a.Manager.EndpointWarning(ctx, c)
	return respond(list[0], err)
}

func (a *api) createCluster(ctx context.Context, in *body[client.NewCluster]) (*body[client.Cluster], error) {
	c, report, err := takeover.FromConfig(ctx, a.Manager, access.Actor(ctx), in.Body, "")
	if err != nil {
		return nil, err
	}
	out, err := a.clusterResponse(ctx, c)
	if err == nil {
		out.Body.TakenOver, out.Body.NotTakenOver = report.Imported, report.Skipped
	}
	return out, err
}

func (a *api) updateCluster(ctx context.Context, in *struct {
	ByRef
	Body client.ClusterChange
},
) (*body[client.Cluster], error) {
	c, err := a.Manager.UpdateCluster(ctx, access.Actor(ctx), in.Ref, in.Body)
	if err != nil {
		return nil, err
	}
	out, err := a.clusterResponse(ctx, c)
	if err == nil && in.Body.Schematic != nil {
		out.Body.SchematicNote, err = a.Manager.Renderer.ClusterSchematicNote(ctx, c)
	}
	return out, err
}

func (a *api) replaceSecrets(ctx context.Context, in *struct {
	ByRef
	Body client.Secrets
},
) (*body[client.Cluster], error) {
	bundle, err := a.Manager.ExtractSecrets([]byte(in.Body.Secrets))
	if err != nil {
		return nil, err
	}
	if err := a.Manager.ReplaceSecrets(ctx, access.Actor(ctx), in.Ref, bundle); err != nil {
		return nil, err
	}
	return a.showCluster(ctx, &in.ByRef)
}

func (a *api) deleteCluster(ctx context.Context, in *ByRef) (*empty, error) {
	return nil, a.Manager.DeleteCluster(ctx, access.Actor(ctx), in.Ref)
}

func (a *api) bootstrapCluster(ctx context.Context, in *ByRef) (*body[client.Operation], error) {
	o, err := a.ClusterOps.Bootstrap(ctx, access.Actor(ctx), in.Ref)
	return a.operationResponse(ctx, o, err)
}

func (a *api) setEndpoint(ctx context.Context, in *struct {
	ByRef
	Body client.ClusterEndpoint
},
) (*body[client.Operation], error) {
	o, err := a.ClusterOps.SetEndpoint(ctx, access.Actor(ctx), in.Ref, cluster.EndpointOptions(in.Body))
	return a.operationResponse(ctx, o, err)
}

func (a *api) previewEndpoint(ctx context.Context, in *struct {
	ByRef
	Body client.ClusterEndpoint
},
) (*body[client.OperationPreview], error) {
	result, err := a.ClusterOps.DryRunEndpoint(ctx, in.Ref, cluster.EndpointOptions(in.Body))
	return respond(toOperationPreview(result), err)
}

func (a *api) issueTalosconfig(ctx context.Context, in *ByRef) (*rawResponse, error) {
	config, err := a.Manager.IssueAdminTalosconfig(ctx, access.Actor(ctx), in.Ref)
	return &rawResponse{"text/yaml; charset=utf-8", config}, err
}

func (a *api) issueKubeconfig(ctx context.Context, in *ByRef) (*rawResponse, error) {
	c, err := a.store.Cluster(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	config, err := a.Operations.FetchKubeconfig(ctx, c.ID)
	if err != nil {
		return nil, err
	}
	err = a.Manager.RecordAdminKubeconfig(ctx, access.Actor(ctx), c, config)
	return &rawResponse{"text/yaml; charset=utf-8", config}, err
}

func (a *api) toClusters(ctx context.Context, all ...fleet.Cluster) ([]client.Cluster, error) {
	podLists, err := a.store.PodLists(ctx)
	if err != nil {
		return nil, err
	}
	n, err := a.loadNames(ctx)
	if err != nil {
		return nil, err
	}
	status, err := manage.LoadFleetStatus(ctx, a.store)
	if err != nil {
		return nil, err
	}
	firewalls, err := a.store.Firewalls(ctx)
	if err != nil {
		return nil, err
	}

	out := make([]client.Cluster, 0, len(all))
	for _, c := range all {
		servers, err := a.store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
		if err != nil {
			return nil, err
		}
		for _, s := range servers {
			n[s.ID] = s.Name
		}
		cond := status.ClusterCondition(c, servers)
		v := client.Cluster{
			WantedTalosVersion: c.WantedTalos, WantedKubernetesVersion: c.WantedKubernetes, KubernetesProgress: c.KubernetesProgress(servers),
			Config: n.optionalRef(c.ConfigID), Schematic: n.optionalRef(c.SchematicID), VSwitch: n.optionalRef(c.VSwitchID), Condition: toCondition(cond.Condition), Vitals: toVitals(c.Health),
			Servers:   client.ServerCounts{ControlPlanes: cond.ControlPlanes, ReadyControlPlanes: cond.ReadyControlPlanes, Workers: cond.Workers, ReadyWorkers: cond.ReadyWorkers},
			HasCauses: status.HasCauses(c) || slices.ContainsFunc(podLists[c.ID].Warnings, fleet.CapacityWarning.RaisesAlert),
			CreatedAt: c.CreatedAt, BootstrapServer: n.optionalRef(c.BootstrapServerID), BootstrappedAt: c.BootstrappedAt,
			BalancerState: c.BalancerSummary(), BalancerEndpoint: c.Cloud.Balancer.Endpoint,
			FormerAuthorities: fleet.CertificateFingerprints([]byte(c.FormerCAs)),
			Firewall:          slices.ContainsFunc(firewalls, func(f fleet.Firewall) bool { return f.ClusterID == c.ID && f.Settings.On }),
		}
		field.Copy(&v, c)
		out = append(out, v)
	}

	return out, nil
}

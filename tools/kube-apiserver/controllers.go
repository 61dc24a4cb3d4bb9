package main

import (
	"context"
	"path/filepath"
	"time"

	"k8s.io/client-go/discovery/cached/memory"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/restmapper"
	"k8s.io/client-go/scale"
	"k8s.io/client-go/tools/events"
	"k8s.io/kubernetes/pkg/controller/deployment"
	"k8s.io/kubernetes/pkg/controller/disruption"
	"k8s.io/kubernetes/pkg/controller/endpointslice"
	"k8s.io/kubernetes/pkg/controller/nodelifecycle"
	"k8s.io/kubernetes/pkg/controller/replicaset"
	"k8s.io/kubernetes/pkg/scheduler"
	"k8s.io/kubernetes/pkg/scheduler/profile"
)

// nodeGracePeriod is how long a node may miss heartbeats before it counts as lost. Test nodes send none, or send them late on a
// busy machine.
const nodeGracePeriod = time.Hour

// runControllers runs a scheduler and the controllers that matter for draining nodes against the API at url. They are the real
// components of kube-controller-manager and kube-scheduler.
func runControllers(ctx context.Context, dir, url string) error {
	config := &rest.Config{Host: url, QPS: 1000, Burst: 1000, TLSClientConfig: rest.TLSClientConfig{
		CAFile: filepath.Join(dir, "ca.crt"), CertFile: filepath.Join(dir, "admin.crt"), KeyFile: filepath.Join(dir, "admin.key"),
	}}
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	mapper := restmapper.NewDeferredDiscoveryRESTMapper(memory.NewMemCacheClient(client.Discovery()))
	scales, err := scale.NewForConfig(config, mapper, dynamic.LegacyAPIPathResolverFunc, scale.NewDiscoveryScaleKindResolver(client.Discovery()))
	if err != nil {
		return err
	}

	all := scheduler.NewInformerFactory(client, 0)
	core, apps := all.Core().V1(), all.Apps().V1()
	deployments, err := deployment.NewDeploymentController(ctx, apps.Deployments(), apps.ReplicaSets(), core.Pods(), client)
	if err != nil {
		return err
	}
	nodes, err := nodelifecycle.NewNodeLifecycleController(ctx, all.Coordination().V1().Leases(), core.Pods(), core.Nodes(), apps.DaemonSets(), client,
		5*time.Second, nodeGracePeriod, nodeGracePeriod, 0.1, 0.01, 50, 0.55)
	if err != nil {
		return err
	}
	replicas := replicaset.NewReplicaSetController(ctx, apps.ReplicaSets(), core.Pods(), client, 500)
	slices := endpointslice.NewController(ctx, core.Pods(), core.Services(), core.Nodes(), all.Discovery().V1().EndpointSlices(), 100, client, 0)
	budgets := disruption.NewDisruptionController(ctx, core.Pods(), all.Policy().V1().PodDisruptionBudgets(), core.ReplicationControllers(),
		apps.ReplicaSets(), apps.Deployments(), apps.StatefulSets(), client, mapper, scales, client.Discovery())
	broadcaster := events.NewBroadcaster(&events.EventSinkImpl{Interface: client.EventsV1()})
	sched, err := scheduler.New(ctx, client, all, nil, profile.NewRecorderFactory(broadcaster), scheduler.WithKubeConfig(config))
	if err != nil {
		return err
	}

	all.Start(ctx.Done())
	go deployments.Run(ctx, 2)
	go replicas.Run(ctx, 2)
	go slices.Run(ctx, 2)
	go budgets.Run(ctx)
	go nodes.Run(ctx)
	all.WaitForCacheSync(ctx.Done())
	if err := sched.WaitForHandlersSync(ctx); err != nil {
		return err
	}
	sched.Run(ctx)
	return nil
}

package reconcile

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/usage"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	diskForecastInterval = 15 * time.Minute // it reads the history of every node
	maxWaitingNamed      = 10
	diskForecastDays     = 7
	maxNodesAdvised      = 10 // a typo in a replica count must not prefill a huge order
)

// capacityCheck finds the capacity warnings of one cluster.
type capacityCheck struct {
	*Reconciler
	cluster fleet.Cluster
	last    fleet.PodList
	pods    *kube.PodList
	servers []fleet.Server // each has a node in pods
}

func (c capacityCheck) warnings(ctx context.Context) ([]fleet.CapacityWarning, error) {
	disk, diskErr := c.forecastDisks(ctx)
	pending, pendingErr := c.warnOfPods(ctx, fleet.PodsPending, "", c.pods.Pending)
	node, left := c.pods.WorstFailure()
	headroom, headroomErr := c.warnOfPods(ctx, fleet.NoHeadroom, node, left)
	waiting := fleet.CapacityWarning{Kind: fleet.ObjectsWaiting, Count: len(c.pods.Waiting)}
	waiting.Waiting = c.pods.Waiting[:min(waiting.Count, maxWaitingNamed)]

	var all []fleet.CapacityWarning
	for _, w := range []fleet.CapacityWarning{disk, pending, waiting, headroom} {
		w.Since = cmp.Or(c.last.Warning(w.Kind).Since, c.Now())
		if w.Count > 0 {
			all = append(all, w)
		}
	}
	return all, errors.Join(diskErr, pendingErr, headroomErr)
}

func (c capacityCheck) forecastDisks(ctx context.Context) (w fleet.CapacityWarning, err error) {
	step := c.Operations.Paced(diskForecastInterval)
	if c.last.ListedAt.After(c.Now().Truncate(step)) {
		return c.last.Warning(fleet.DiskFillsSoon), nil
	}
	for _, s := range c.servers {
		day, err := c.Store.UsageSamples(ctx, s.ID, client.LastDay)
		if err != nil {
			return w, err
		}
		days := max(1, math.Ceil(usage.DaysUntilFull(day)))
		if days > diskForecastDays {
			continue
		}
		if w.Count++; w.Count == 1 || int(days) < w.DaysLeft {
			w.Kind, w.Node, w.ServerID, w.DaysLeft = fleet.DiskFillsSoon, s.Ref(), s.ID, int(days)
		}
	}
	if w.Count > 0 {
		w.ScaleUp, err = c.planScaleUp(ctx, func(s fleet.Server) int {
			if s.ID != w.ServerID {
				return 0
			}
			return 1
		})
	}
	return w, err
}

func (c capacityCheck) warnOfPods(
	ctx context.Context, kind fleet.Shortage, node string, pods []kube.Demand,
) (w fleet.CapacityWarning, err error) {
	if len(pods) == 0 {
		return w, nil
	}
	example := pods[0]
	if kind == fleet.PodsPending { // the remedy skips pods that are too large for any node
		example = slices.MinFunc(pods, kube.Demand.CompareSize)
	}
	w = fleet.CapacityWarning{
		Kind: kind, Node: node, Count: len(pods),
		Pod: example.Namespace + "/" + example.Name, Reason: example.Shortage, Requests: example.Size(),
	}
	if kind == fleet.NoHeadroom { // Pending pods would fill the new nodes first
		pods = slices.Concat(c.pods.Pending, pods)
	}
	w.ScaleUp, err = c.planScaleUp(ctx, func(s fleet.Server) int {
		return c.pods.NodesNeeded(s.Hostname(), pods, maxNodesAdvised)
	})
	return w, err
}

// planScaleUp prefers a node pool, then new Cloud servers, then a server of the user's choice. needed returns how many
// more servers like s it takes, or 0 if they do not help.
func (c capacityCheck) planScaleUp(ctx context.Context, needed func(s fleet.Server) int) (fleet.ScaleUp, error) {
	plan := fleet.ScaleUp{Command: fleet.Command("server install", fleet.NamePlaceholder)}
	assign := fleet.Command("server assign", fleet.NamePlaceholder, "--cluster", c.cluster.Name, "--role", "worker")
	plan.Command.Command = assign.Command + " && " + plan.Command.Command // the console's wizard does both

	pools, poolsErr := c.Store.WorkerGroups(ctx, c.cluster.ID)
	orders, ordersErr := c.Store.Orders(ctx, store.OrderFilter{ClusterID: c.cluster.ID, Open: true})
	if err := errors.Join(poolsErr, ordersErr); err != nil {
		return plan, err
	}
	orderOf := lists.KeyBy(orders, func(o fleet.Order) string { return o.ServerID })
	cloud := lists.Filter(c.servers, func(s fleet.Server) bool { return s.Provider == fleet.HetznerCloud })
	if len(cloud) > 0 {
		plan.Command = c.createCommand("--type", "TYPE", "--location", cloud[0].Location)
	}

	for _, g := range pools {
		members := lists.Filter(cloud, func(s fleet.Server) bool {
			return orderOf[s.ID].GroupID == g.ID || slices.Contains(g.Added, s.ID)
		})
		for _, s := range members {
			if !g.Deleting && s.Product == g.Type && needed(s) > 0 {
				plan.PoolID, plan.Count = g.ID, len(members)+needed(s)
				return c.withPrice(ctx, plan, s)
			}
		}
	}
	for _, s := range cloud {
		if n := needed(s); n > 0 {
			plan.Command = c.createCommand("--type", s.Product, "--location", s.Location, "--count", strconv.Itoa(n))
			return c.withPrice(ctx, plan, s)
		}
	}
	return plan, nil
}

func (c capacityCheck) createCommand(flags ...string) fleet.Remedy {
	return fleet.Command("server create", "", append([]string{"--cluster", c.cluster.Name}, flags...)...)
}

func (c capacityCheck) withPrice(ctx context.Context, plan fleet.ScaleUp, like fleet.Server) (fleet.ScaleUp, error) {
	cost, err := c.Cloud.Manager.ServerCost(ctx, like)
	if cost.Unknown == 0 {
		plan.Monthly = cost.String()
	}
	return plan, err
}

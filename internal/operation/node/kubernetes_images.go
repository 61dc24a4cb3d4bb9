package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	fetchLook   = 3 * time.Second
	fetchGiveUp = 30 * time.Minute // for all nodes
	fetchedKey  = "fetched"
)

// fetchKubernetes has every node fetch the images of the new Kubernetes before anything restarts. A version that does not exist is found out here, and
// little waits for a registry later: Talos deletes the image of the kubelet after an hour if the node's turn has not come by then, and fetches it again.
func (o *Operations) fetchKubernetes(ctx context.Context, run *workflow.Run) error {
	in, u, err := o.wantedUpgrade(ctx, run)
	if err != nil {
		return err
	}
	servers, err := o.rollouts.Servers(ctx, in)
	if err != nil {
		return err
	}
	var fetched []string // ids of servers
	if _, err := run.Get(fetchedKey, &fetched); err != nil {
		return err
	}

	var missing []string
	for _, s := range servers {
		if slices.Contains(fetched, s.ID) {
			continue
		}
		if len(missing) == operation.MaxParallelQueries {
			break
		}
		_, over, err := o.calls.make(ctx, "images "+s.ID+tryOf(run), o.withNode(s, func(ctx context.Context, node *talos.Node) (string, error) {
			return "", o.fetchOn(ctx, node, s, u.To)
		}))
		switch {
		case err != nil && fleet.KindOf(err) != fleet.Unavailable:
			return fleet.Errorf(fleet.Refused, "%s cannot fetch the images of Kubernetes %s: %w", s.Name, u.To, err).WithCause(fleet.Cause{Code: fleet.CodeImage}).
				WithHint("nothing has changed yet. When the reason is gone: %s", operation.RetryCommand(run))
		case err != nil:
			missing = append(missing, fmt.Sprintf("%s (%s)", s.Name, talos.ErrorText(err)))
		case !over:
			missing = append(missing, s.Name)
		default:
			fetched = append(fetched, s.ID)
		}
	}
	run.Progress(ctx, int64(len(fetched)), int64(len(servers)), "nodes")
	if err := run.Set(ctx, fetchedKey, fetched); err != nil {
		return err
	}
	if len(missing) == 0 {
		run.Log(ctx, "all nodes have the images of Kubernetes %s", u.To)
		return nil
	}
	return workflow.Wait(fleet.JoinTruncated(missing, mostNames)+" to fetch the images", o.Paced(fetchLook)).Within(o.Paced(fetchGiveUp)).
		Because(fleet.Cause{Code: fleet.CodeImage}).WithHint("nothing has changed yet. When the nodes reach the registry: %s", operation.RetryCommand(run))
}

// fetchOn has one node fetch the images that its machine config will name.
func (o *Operations) fetchOn(ctx context.Context, node *talos.Node, s fleet.Server, version string) error {
	config, err := o.Renderer.WithKubernetes(ctx, s, version)
	if err != nil {
		return err
	}
	images, err := machineconfig.KubernetesImages(config)
	if err != nil {
		return err
	}
	for _, part := range fleet.KubernetesComponents() {
		if image := images[part]; image != "" {
			if err := node.PullKubernetes(ctx, image, part == fleet.Kubelet); err != nil {
				return err
			}
		}
	}
	return nil
}

package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	pullPollInterval = 3 * time.Second
	pullTimeout      = 30 * time.Minute // for all nodes
)

const fetchedKey workflow.Key[[]string] = "fetched"

// pullKubernetesImages has every node pull the new images before anything restarts. That reveals a version that does not exist,
// and later steps rarely wait for a registry. Talos does delete the kubelet image if it is still unused after an hour, and pulls
// it again.
func (o *Operations) pullKubernetesImages(ctx context.Context, run *workflow.Run) error {
	req, u, err := o.loadKubernetesUpgrade(ctx, run)
	if err != nil {
		return err
	}
	servers, err := o.rollouts.SelectServers(ctx, req)
	if err != nil {
		return err
	}
	fetched, err := fetchedKey.Get(run) // server IDs
	if err != nil {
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
		_, done, err := o.Background.StartOrPoll(ctx, "images "+s.ID+operation.AttemptKey(run), o.bindNodeCall(s, func(ctx context.Context, node *talos.Node) (string, error) {
			return "", o.pullImagesOn(ctx, node, s, u.To)
		}))
		switch {
		case err != nil && fleet.KindOf(err) != fleet.Unavailable:
			return fleet.Errorf(fleet.Refused, "%s cannot pull the Kubernetes %s images: %w", s.Name, u.To, err).WithCause(fleet.Cause{Code: fleet.CodeImage}).
				WithHint("nothing has changed yet. When that is fixed: %s", operation.RetryCommand(run))
		case err != nil:
			missing = append(missing, fmt.Sprintf("%s (%s)", s.Name, talos.ErrorText(err)))
		case !done:
			missing = append(missing, s.Name)
		default:
			fetched = append(fetched, s.ID)
		}
	}
	run.Progress(ctx, int64(len(fetched)), int64(len(servers)), "nodes")
	if err := fetchedKey.Set(ctx, run, fetched); err != nil {
		return err
	}
	if len(missing) == 0 {
		run.Log(ctx, "all nodes have the Kubernetes %s images", u.To)
		return nil
	}
	return o.WaitAtMost(fleet.JoinTruncated(missing, maxNamesInSentence)+" to pull the images",
		pullPollInterval, pullTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeImage}).WithHint("nothing has changed yet. When the nodes can reach the registry: %s", operation.RetryCommand(run))
}

// pullImagesOn has one node pull the images that its machine config will name.
func (o *Operations) pullImagesOn(ctx context.Context, node *talos.Node, s fleet.Server, version string) error {
	config, err := o.Renderer.RenderWithKubernetes(ctx, s, version)
	if err != nil {
		return err
	}
	images, err := machineconfig.KubernetesImages(config)
	if err != nil {
		return err
	}
	for _, component := range fleet.KubernetesComponents() {
		if image := images[component]; image != "" {
			if err := node.PullKubernetesImage(ctx, image, component == fleet.Kubelet); err != nil {
				return err
			}
		}
	}
	return nil
}

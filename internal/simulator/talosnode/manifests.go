package talosnode

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/resources"
)

const manifestRetryInterval = 3 * time.Second

// manifestState is the output of Talos' ExtraManifestController and ManifestApplyController.
type manifestState struct {
	changes chan struct{} // signals a new config

	mu      sync.Mutex
	source  config.Provider
	parsed  map[string][]map[string]any // by resource ID
	applied []string                    // IDs in the last round that succeeded
}

// inlineManifests returns the parsed manifests and the applied IDs. A manifest that no longer parses keeps its objects.
func (k *kubeRuntime) inlineManifests() (parsed map[string][]map[string]any, applied []string) {
	cfg, m := k.node.config(), &k.manifests
	m.mu.Lock()
	defer m.mu.Unlock()
	if cfg == m.source {
		return m.parsed, m.applied
	}
	parsed = map[string][]map[string]any{}
	for _, inline := range cfg.K8sInlineManifestConfigs() {
		id := resources.InlinePriority + "-" + inline.Name()
		objects, err := parseManifest(inline.Contents())
		if err != nil {
			k.logControllerFailure("k8s.ExtraManifestController", "error updating manifests", err)
			if objects = m.parsed[id]; objects == nil {
				continue
			}
		}
		parsed[id] = objects
	}
	m.source, m.parsed = cfg, parsed
	return m.parsed, m.applied
}

func parseManifest(text string) (objects []map[string]any, err error) {
	for decoder := yaml.NewYAMLToJSONDecoder(strings.NewReader(text)); ; {
		var object map[string]any
		switch err := decoder.Decode(&object); {
		case errors.Is(err, io.EOF):
			return objects, nil
		case err != nil:
			return nil, err
		case object == nil:
		case object["kind"] == nil:
			return nil, errors.New("object 'Kind' is missing")
		default:
			objects = append(objects, object)
		}
	}
}

// applyManifests applies the manifests after each config change, and retries until that succeeds.
func (k *kubeRuntime) applyManifests(ctx context.Context, clusterKey string) {
	n := k.node
	for delay := time.Second; n.sleepPollInterval(ctx, delay); {
		parsed, _ := k.inlineManifests()
		builtIn := resources.BuiltInManifests(n.config())
		if err := n.env.Kubernetes.ApplyManifests(clusterKey, flattenManifests(builtIn), flattenManifests(parsed)); err != nil {
			k.logControllerFailure("k8s.ManifestApplyController", "error applying manifests", err)
			delay = manifestRetryInterval
			continue
		}
		k.manifests.mu.Lock()
		k.manifests.applied = slices.Concat(slices.Sorted(maps.Keys(builtIn)), slices.Sorted(maps.Keys(parsed)))
		k.manifests.mu.Unlock()
		n.schedulePublish()
		select {
		case <-ctx.Done():
			return
		case <-k.manifests.changes:
			delay = time.Second
		}
	}
}

func flattenManifests(byID map[string][]map[string]any) (objects []map[string]any) {
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		objects = append(objects, byID[id]...)
	}
	return objects
}

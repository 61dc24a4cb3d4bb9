package talos

import (
	"context"
	"slices"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
)

// InlineManifest is an inline manifest of a control plane's running machine config.
type InlineManifest struct {
	Name    string
	Text    string           // may contain secrets
	Objects []map[string]any // of the last text that Talos could parse
	Parsed  bool
	Applied bool // at some time since the boot, possibly with earlier contents
}

// InlineManifests returns the inline manifests with their status. Source: siderolabs/talos,
// controllers/k8s/extra_manifest.go and manifest_apply.go.
func (n *Node) InlineManifests(ctx context.Context) (all []InlineManifest, err error) {
	config, err := safe.StateGetByID[*k8s.ExtraManifestsConfig](ctx, n.c.COSI, k8s.ExtraManifestsConfigID)
	if state.IsNotFoundError(err) {
		return nil, nil
	}
	if err != nil {
		return nil, n.wrapError("inline manifests", err)
	}
	var applied []string
	if status, err := safe.StateGetByID[*k8s.ManifestStatus](ctx, n.c.COSI, k8s.ManifestStatusID); err == nil {
		applied = status.TypedSpec().ManifestsApplied
	} else if !state.IsNotFoundError(err) {
		return nil, n.wrapError("manifest status", err)
	}

	for _, extra := range config.TypedSpec().ExtraManifests {
		if extra.InlineManifest == "" {
			continue
		}
		id := extra.Priority + "-" + extra.Name
		parsed, err := safe.StateGetByID[*k8s.Manifest](ctx, n.c.COSI, id)
		if err != nil && !state.IsNotFoundError(err) {
			return nil, n.wrapError("manifest "+id, err)
		}
		m := InlineManifest{Name: extra.Name, Text: extra.InlineManifest, Parsed: err == nil, Applied: slices.Contains(applied, id)}
		if m.Parsed {
			for _, item := range parsed.TypedSpec().Items {
				m.Objects = append(m.Objects, item.Object)
			}
		}
		all = append(all, m)
	}
	return all, nil
}

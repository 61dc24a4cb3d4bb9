package kube

import (
	"cmp"
	"context"
	"maps"
	"regexp"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// IDs and labels are those of hcloud-cloud-controller-manager 1.35 (hcloud/instances.go), so that it can take over.
const (
	cloudScheme     = "hcloud"
	robotScheme     = "hrobot"
	providedByLabel = "instance.hetzner.cloud/provided-by"
)

// cloudZones maps locations to the datacenters that the Cloud API used to report. Newer locations are their own zone.
var cloudZones = map[string]string{
	"fsn1": "fsn1-dc14", "nbg1": "nbg1-dc3", "hel1": "hel1-dc2", "ash": "ash-dc1", "hil": "hil-dc1", "sin": "sin-dc1",
}

var invalidInLabel = regexp.MustCompile(`[^-\w.]`)

// SetProviderID gives the node of a Hetzner server its provider ID and its topology labels. It only adds what is
// missing, and makes no request if n lacks nothing.
func (c *Cluster) SetProviderID(ctx context.Context, n Node, s fleet.Server) error {
	if missing, _ := n.MissingLabelsAndTaints(providerLabels(s), nil); len(missing) == 0 && n.ProviderID != "" {
		return nil
	}
	return c.updateNode(ctx, n.Name, "label", func(o *corev1.Node) (map[string]any, error) {
		if string(o.UID) != n.UID { // another server may have taken the name
			return nil, nil
		}
		missing, _ := convertNode(o).MissingLabelsAndTaints(providerLabels(s), nil)
		return map[string]any{
			"metadata": map[string]any{"resourceVersion": o.ResourceVersion, "labels": missing},
			"spec":     map[string]any{"providerID": cmp.Or(o.Spec.ProviderID, providerID(s))},
		}, nil
	})
}

// HasWrongProviderID reports whether the node identifies another Hetzner server. Restoring an etcd snapshot causes
// that if the node's server has been replaced since.
func (n Node) HasWrongProviderID(s fleet.Server) bool {
	scheme := providerScheme(n.ProviderID)
	isLegacyRobotID := strings.HasPrefix(n.ProviderID, cloudScheme+"://bm-")
	isComparable := (scheme == cloudScheme || scheme == robotScheme) && !isLegacyRobotID && providerID(s) != ""
	return isComparable && n.ProviderID != providerID(s)
}

func providerID(s fleet.Server) string {
	switch s.Provider {
	case fleet.HetznerCloud:
		return cloudScheme + "://" + s.ProviderID
	case fleet.HetznerRobot:
		return robotScheme + "://" + s.ProviderID
	}
	return ""
}

func providerScheme(id string) string {
	scheme, _, _ := strings.Cut(id, "://")
	return scheme
}

func providerLabels(s fleet.Server) map[string]string {
	providedBy, zone := "robot", strings.ToLower(s.Location)
	if s.Provider == fleet.HetznerCloud {
		providedBy, zone = "cloud", cmp.Or(cloudZones[zone], zone)
	}
	region, _, _ := strings.Cut(zone, "-")
	labels := map[string]string{
		providedByLabel:                providedBy,
		corev1.LabelTopologyRegion:     region,
		corev1.LabelTopologyZone:       zone,
		corev1.LabelInstanceTypeStable: invalidInLabel.ReplaceAllString(strings.ReplaceAll(s.Product, " ", "-"), ""),
	}
	maps.DeleteFunc(labels, func(_, v string) bool { return v == "" || len(validation.IsValidLabelValue(v)) > 0 })
	return labels
}

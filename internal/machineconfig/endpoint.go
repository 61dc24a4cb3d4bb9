package machineconfig

import (
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/parse"
)

// WithEndpoint returns a node's machine config with only the cluster endpoint changed. Talos issues the necessary certificates
// itself. If the config already has the endpoint, it returns text and sets unchanged.
func WithEndpoint(text []byte, endpoint string) (out []byte, unchanged bool, err error) {
	endpoint = strings.TrimSuffix(endpoint, "/")
	c, err := loadConfig(text)
	if err != nil {
		return nil, false, err
	}

	cluster := c.K8sClusterConfig()
	if cluster == nil || cluster.ClusterEndpoint() == nil {
		return nil, false, fleet.Errorf(fleet.Invalid, "the node's machine config has no cluster endpoint")
	}
	if strings.TrimSuffix(cluster.ClusterEndpoint().String(), "/") == endpoint {
		return text, true, nil
	}

	patch := fmt.Sprintf("cluster:\n  controlPlane:\n    endpoint: %q\n", endpoint)
	if hasDocument(c, k8s.KubeClusterConfig) { // since Talos 1.14 the endpoint may have its own document
		patch = fmt.Sprintf("apiVersion: v1alpha1\nkind: %s\nendpoint: %q\n", k8s.KubeClusterConfig, endpoint)
	}
	change, err := parse.Patch(patch)
	if err != nil {
		return nil, false, fmt.Errorf("endpoint %s: %w", endpoint, err)
	}

	changed, err := ApplySafely(configpatcher.WithConfig(c), []configpatcher.Patch{change})
	if err != nil {
		return nil, false, fmt.Errorf("set endpoint %s in the node's machine config: %w", endpoint, err)
	}
	out, err = changed.Bytes()
	return out, false, err
}

func hasDocument(c config.Provider, kind string) bool {
	return slices.ContainsFunc(c.Documents(), func(d coreconfig.Document) bool { return d.Kind() == kind })
}

// ServiceAccountIssuer returns the issuer of service account tokens in a control plane's config. It returns "" if the issuer
// follows the endpoint, as it always does before Talos 1.14. In that case, changing the endpoint invalidates the tokens of
// running pods.
func ServiceAccountIssuer(text []byte) (string, error) {
	c, err := loadConfig(text)
	if err != nil || !hasDocument(c, k8s.KubeServiceAccountConfig) {
		return "", err
	}
	return strings.TrimSuffix(c.K8sServiceAccountConfig().IssuerURL(), "/"), nil
}

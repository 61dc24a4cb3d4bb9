package chart

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"
	valuesutil "helm.sh/helm/v4/pkg/chart/common/util"
	helmchart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
	"helm.sh/helm/v4/pkg/engine"
	helmrelease "helm.sh/helm/v4/pkg/release/v1"
	releaseutil "helm.sh/helm/v4/pkg/release/v1/util"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	kubeyaml "k8s.io/apimachinery/pkg/util/yaml"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	maxManifestBytes = 8 << 20
	maxObjects       = 500
)

// Release is the input of a chart's templates.
type Release struct {
	Name, Namespace   string
	KubernetesVersion string
	Defaults          map[string]any // the built-in values
	Values            string         // the user's YAML, which is merged over Defaults
}

// Render returns a chart's objects in Helm's install order. As with helm template, objects may lack a namespace, and
// templates cannot read the cluster, DNS or the environment.
func (c *Client) Render(ctx context.Context, archive []byte, r Release) ([]map[string]any, error) {
	if c.workers != nil {
		return c.renderInWorker(ctx, workerRequest{archive, r})
	}
	return render(archive, r)
}

func render(archive []byte, r Release) ([]map[string]any, error) {
	chart, err := loader.LoadArchive(bytes.NewReader(archive))
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "the archive is not a valid Helm chart: %w", err).
			WithHint("choose another version")
	}
	name := chart.Name() + " " + chart.Metadata.Version
	input, err := templateInput(chart, name, r)
	if err != nil {
		return nil, err
	}
	if len(chart.CRDObjects()) > 0 { // templateInput has removed disabled subcharts
		return nil, unsupported(name, "CRDs")
	}
	files, err := engine.Render(chart, input)
	if err != nil {
		return nil, renderError(name, r, err)
	}
	maps.DeleteFunc(files, func(file, _ string) bool { return strings.HasSuffix(file, "NOTES.txt") })
	if err := checkSize(name, files); err != nil {
		return nil, err
	}

	hooks, manifests, err := releaseutil.SortManifests(files, nil, releaseutil.InstallOrder)
	if err != nil {
		return nil, renderError(name, r, err)
	}
	for _, hook := range hooks {
		if slices.ContainsFunc(hook.Events, func(e helmrelease.HookEvent) bool { return e != helmrelease.HookTest }) {
			return nil, unsupported(name, "Helm hooks ("+hook.Path+")")
		}
	}
	return decodeObjects(name, manifests)
}

// templateInput checks that the chart accepts the release, and returns the data for its templates.
func templateInput(chart *helmchart.Chart, name string, r Release) (common.Values, error) {
	kubernetes, err := common.ParseKubeVersion(r.KubernetesVersion)
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "invalid Kubernetes version %q", r.KubernetesVersion)
	}
	required := chart.Metadata.KubeVersion
	if required != "" && !chartutil.IsCompatibleRange(required, kubernetes.String()) {
		return nil, fleet.Errorf(fleet.Invalid, "chart %s requires Kubernetes %s, but the cluster has %s",
			name, required, r.KubernetesVersion).WithHint("choose another version of the chart or of Kubernetes")
	}
	capabilities := common.DefaultCapabilities.Copy()
	capabilities.KubeVersion = *kubernetes

	values, err := r.mergedValues()
	if err != nil {
		return nil, err
	}
	if err := chartutil.ProcessDependencies(chart, values); err != nil {
		return nil, renderError(name, r, err)
	}
	// Every rendering is a first install, so that the same input gives the same objects.
	options := common.ReleaseOptions{Name: r.Name, Namespace: r.Namespace, Revision: 1, IsInstall: true}
	const skipSchema = true
	input, err := valuesutil.ToRenderValuesWithSchemaValidation(chart, values, options, capabilities, skipSchema)
	if err != nil {
		return nil, renderError(name, r, err)
	}
	complete, _ := input["Values"].(common.Values)
	if violations := schemaViolations(chart.Schema, complete); len(violations) > 0 {
		return nil, fleet.Errorf(fleet.Invalid, "chart %s rejects the values: %.1000s",
			name, strings.Join(violations, "; ")).WithHint(checkValuesHint)
	}
	return input, nil
}

func checkSize(name string, files map[string]string) error {
	parser, size := yamlnode.NewParser(yamlnode.File), 0
	for _, text := range files {
		if size += len(text); size > maxManifestBytes || parser.Check(text) != nil {
			return fleet.Errorf(fleet.Invalid, "the manifests of chart %s are too large", name).WithHint(useOtherTool)
		}
	}
	return nil
}

func decodeObjects(name string, manifests []releaseutil.Manifest) (objects []map[string]any, _ error) {
	for _, m := range manifests {
		var o unstructured.Unstructured
		err := kubeyaml.Unmarshal([]byte(m.Content), &o.Object)
		switch {
		case err == nil && len(o.Object) == 0: // only comments
			continue
		case err != nil || o.GetAPIVersion() == "" || o.GetKind() == "" || o.GetName() == "":
			return nil, fleet.Errorf(fleet.Invalid, "%s renders an object without apiVersion, kind or name", m.Name).
				WithHint(checkValuesHint)
		case o.GetKind() == "CustomResourceDefinition":
			return nil, unsupported(name, "CRDs")
		}
		objects = append(objects, o.Object)
	}
	if len(objects) == 0 || len(objects) > maxObjects {
		return nil, fleet.Errorf(fleet.Invalid, "chart %s renders %d objects, but an add-on must have 1 to %d",
			name, len(objects), maxObjects).WithHint(checkValuesHint)
	}
	return objects, nil
}

func unsupported(name, feature string) error {
	return fleet.Errorf(fleet.Invalid, "chart %s contains %s, which add-ons do not support", name, feature).
		WithHint(useOtherTool)
}

func renderError(name string, r Release, err error) error {
	reason := strings.Join(strings.Fields(hideValues(err.Error(), r.Values)), " ")
	return fleet.Errorf(fleet.Invalid, "chart %s does not render with these values: %.1000s", name, reason).
		WithHint(checkValuesHint)
}

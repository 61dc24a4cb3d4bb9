package talosnode

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/blang/semver/v4"
	"k8s.io/apimachinery/pkg/runtime"
	schedulerconfig "k8s.io/kube-scheduler/config/v1"
)

// schedulerConfigError returns the error with which kube-scheduler exits because of its configuration, or nil. It decodes
// strictly and applies a few of the rules in pkg/scheduler/apis/config/validation.
func (k *kubeRuntime) schedulerConfigError() error {
	content, _ := k.renderedSchedulerConfig()
	if len(content) == 0 {
		return nil
	}

	// Talos before 1.13.3 writes the file from its own types, so unknown fields do not reach the scheduler.
	talos, _ := semver.ParseTolerant(k.node.bootInfo.Version)
	strict := talos.GTE(semver.Version{Major: 1, Minor: 13, Patch: 3})
	var c schedulerconfig.KubeSchedulerConfiguration
	err := runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(content, &c, strict)
	if err != nil && (minorVersion(imageTag(k.desiredImage("kube-scheduler"))) < 37 || !isOnlyKube137Field(err)) {
		return err
	}

	if p := c.PercentageOfNodesToScore; p != nil && (*p < 0 || *p > 100) {
		return fmt.Errorf("percentageOfNodesToScore: Invalid value: %d: not in valid range [0-100]", *p)
	}
	for i, profile := range c.Profiles {
		if profile.SchedulerName == nil && len(c.Profiles) > 1 {
			return fmt.Errorf("profiles[%d].schedulerName: Required value", i)
		}
		for j, plugin := range profile.PluginConfig {
			if err := validatePluginArgs(plugin); err != nil {
				return fmt.Errorf("decoding .profiles[%d].pluginConfig[%d]: decoding args for plugin %s: %w", i, j, plugin.Name, err)
			}
		}
	}
	return nil
}

// isOnlyKube137Field reports whether the only unknown field in err is podGroupPostFilter, which Kubernetes 1.37 added and the
// linked types lack.
func isOnlyKube137Field(err error) bool {
	strict, ok := runtime.AsStrictDecodingError(err)
	return ok && !slices.ContainsFunc(strict.Errors(), func(e error) bool { return !strings.HasSuffix(e.Error(), `.plugins.podGroupPostFilter"`) })
}

// validatePluginArgs decodes a plugin's arguments strictly. It skips plugins that Kubernetes does not have.
func validatePluginArgs(plugin schedulerconfig.PluginConfig) error {
	scheme := runtime.NewScheme()
	if err := schedulerconfig.AddToScheme(scheme); err != nil {
		return err
	}
	kind := schedulerconfig.SchemeGroupVersion.WithKind(plugin.Name + "Args")
	if !scheme.Recognizes(kind) || plugin.Args.Raw == nil {
		return nil
	}

	args, err := scheme.New(kind)
	if err != nil {
		return err
	}
	var content map[string]any
	if err := json.Unmarshal(plugin.Args.Raw, &content); err != nil {
		return err
	}
	return runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(content, args, true)
}

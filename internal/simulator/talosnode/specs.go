package talosnode

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/config"
	configs "github.com/siderolabs/talos/pkg/machinery/config/config"
	"k8s.io/apimachinery/pkg/runtime"
	schedulerconfig "k8s.io/kube-scheduler/config/v1"
	kubeletconfig "k8s.io/kubelet/config/v1beta1"
)

// controllerSpecs holds the latest output of Talos' controllers in this boot. A controller that cannot decode its part of a
// config fails and keeps its previous output.
type controllerSpecs struct {
	mu        sync.Mutex
	kubelet   configs.K8sKubeletConfig // nil: there is no KubeletSpec
	scheduler map[string]any
	rendered  bool // the control plane's files are written, so its pods can start
}

// updateSpecs runs the controllers on a config.
func (k *kubeRuntime) updateSpecs(cfg config.Provider) {
	k.specs.mu.Lock()
	defer k.specs.mu.Unlock()

	if c := cfg.K8sKubeletConfig(); c != nil {
		if _, err := decodeKubeletConfig(c.ExtraConfig(), minorVersion(k.node.bootInfo.Version)); err != nil {
			k.logControllerFailure("k8s.KubeletSpecController", "error creating kubelet configuration: error unmarshalling extra kubelet configuration", err)
		} else {
			k.specs.kubelet = c
		}
	}

	var scheduler map[string]any
	if c := cfg.K8sSchedulerConfig(); c != nil {
		scheduler = c.Config()
	}
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(scheduler, &schedulerconfig.KubeSchedulerConfiguration{}); err != nil {
		k.logControllerFailure("k8s.RenderConfigsStaticPodController", "error unmarshaling scheduler configuration", err)
		return
	}
	k.specs.scheduler, k.specs.rendered = scheduler, true
}

func (k *kubeRuntime) logControllerFailure(controller, message string, err error) {
	fmt.Fprintf(k.node.logs.ServiceWriter("controller-runtime"), "controller failed {\"controller\": %q, \"error\": %q}\n", controller, message+": "+err.Error())
}

// kubeletSpec returns the config that the kubelet runs with, or nil.
func (k *kubeRuntime) kubeletSpec() configs.K8sKubeletConfig {
	k.specs.mu.Lock()
	defer k.specs.mu.Unlock()
	return k.specs.kubelet
}

// renderedSchedulerConfig returns kube-scheduler's configuration and reports whether Talos has written the control plane's files.
func (k *kubeRuntime) renderedSchedulerConfig() (map[string]any, bool) {
	k.specs.mu.Lock()
	defer k.specs.mu.Unlock()
	return k.specs.scheduler, k.specs.rendered
}

// kubeletFieldSince maps a field to the first Talos minor whose k8s.io/kubelet has it. The linked types match Talos 1.13.
var kubeletFieldSince = map[string]int{
	"containerLogMaxWorkers": 7, "containerLogMonitorInterval": 7, "podLogsDir": 7, "failCgroupV1": 8, "crashLoopBackOff": 9,
	"singleProcessOOMKill": 9, "imagePullCredentialsVerificationPolicy": 10, "mergeDefaultEvictionSettings": 10,
	"preloadedImagesVerificationAllowlist": 10, "userNamespaces": 10, "memoryReservationPolicy": 13, "tlsCurvePreferences": 13,
	"defaultPodSysctls": 14,
}

// decodeKubeletConfig decodes strictly, like every Talos version. Source: prepareExtraConfig in controllers/k8s/kubelet_spec.go.
func decodeKubeletConfig(content map[string]any, talosMinor int) (*kubeletconfig.KubeletConfiguration, error) {
	for _, name := range slices.Sorted(maps.Keys(content)) {
		if talosMinor < kubeletFieldSince[name] {
			return nil, fmt.Errorf("strict decoding error: unknown field %q", name)
		}
	}

	var c struct {
		kubeletconfig.KubeletConfiguration `json:",inline"`
		DefaultPodSysctls                  map[string]string `json:"defaultPodSysctls"` // new in Kubernetes 1.37
	}
	err := runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(content, &c, true)
	return &c.KubeletConfiguration, err
}

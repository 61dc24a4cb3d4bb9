package talosnode

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// argumentError returns the error with which a Kubernetes component exits because of its arguments, or nil.
func (k *kubeRuntime) argumentError(program string) error {
	var (
		image string
		extra map[string][]string
		gates = map[string]bool{}
	)
	switch c, kubelet := k.node.config(), k.kubeletSpec(); {
	case program == "kubelet" && kubelet != nil:
		image, extra = kubelet.Image(), kubelet.ExtraArgs()
		configured, _ := kubelet.ExtraConfig()["featureGates"].(map[string]any)
		for name, value := range configured {
			gates[name] = value == true
		}
	case program == apiServerPod && c.K8sAPIServerConfig() != nil:
		image, extra = k.desiredImage(program), withTalosAdmissionPlugins(c.K8sAPIServerConfig().ExtraArgs())
	case program == "kube-controller-manager" && c.K8sControllerManagerConfig() != nil:
		image, extra = k.desiredImage(program), c.K8sControllerManagerConfig().ExtraArgs()
	case program == "kube-scheduler" && c.K8sSchedulerConfig() != nil:
		image, extra = k.desiredImage(program), c.K8sSchedulerConfig().ExtraArgs()
	}

	var args []string
	for _, name := range slices.Sorted(maps.Keys(extra)) {
		for _, value := range extra[name] {
			args = append(args, "--"+name+"="+value)
		}
	}
	if fatal := k.node.machine.CurrentFaults().FatalArgument; slices.Contains(args, fatal) {
		return fmt.Errorf("cannot run with %s", fatal)
	}
	if len(args)+len(gates) == 0 {
		return nil
	}
	if r := kubeReleases()[minorVersion(imageTag(image))]; r != nil && strings.HasPrefix(imageTag(image), "v1.") {
		return r.checkStartup(program, args, gates)
	}
	return nil
}

// withTalosAdmissionPlugins adds the admission plugin that Talos enables, and trims the list as Talos' merge does (pkg/argsbuilder).
func withTalosAdmissionPlugins(extra map[string][]string) map[string][]string {
	const flag = "enable-admission-plugins"
	args := map[string][]string{}
	maps.Copy(args, extra)
	args[flag] = []string{"NodeRestriction"}
	for _, name := range splitList(extra[flag]) {
		args[flag] = append(args[flag], strings.TrimSpace(name))
	}
	return args
}

// kubeletError returns the error with which the kubelet exits, or nil if it starts.
func (k *kubeRuntime) kubeletError() error {
	switch err := k.argumentError("kubelet"); {
	case err == nil:
		return k.kubeletConfigError()
	case strings.Contains(err.Error(), " flag"):
		return fmt.Errorf("failed to parse kubelet flag: %w", err)
	default:
		return fmt.Errorf("failed to set feature gates from initial flags-based config: %w", err)
	}
}

// crashLoopKubelet crashes the kubelet after each start, until its config is valid or ctx ends.
func (k *kubeRuntime) crashLoopKubelet(ctx context.Context) {
	services := k.node.services
	for err := k.kubeletError(); err != nil && ctx.Err() == nil; {
		services.recordHealth(services.find("kubelet"), errKubeletUnreachable)
		services.crashOnce(ctx, "kubelet", fmt.Sprintf(`"command failed" err=%q`, err))
		if err = k.kubeletError(); err == nil && ctx.Err() == nil {
			services.recordHealth(services.find("kubelet"), nil)
		}
	}
}

var errKubeletUnreachable = errors.New(`Get "http://127.0.0.1:10248/healthz": dial tcp 127.0.0.1:10248: connect: connection refused`)

// podStartError returns the error with which a static pod's program exits, or nil if it starts.
func (k *kubeRuntime) podStartError(name string) error {
	if err := k.argumentError(name); err != nil || name != "kube-scheduler" {
		return err
	}
	return k.schedulerConfigError()
}

// podCrashStatus returns the status of a static pod that exits at once, or "" if it runs. The reason goes only to the pod's log.
func (k *kubeRuntime) podCrashStatus(name string) string {
	err := k.podStartError(name)
	if err == nil {
		return ""
	}
	pod := name + "-" + k.nodeName()
	fmt.Fprintf(k.node.logs.ServiceWriter("kube-system/"+pod+":"+name), "Error: %v\n", err)
	return fmt.Sprintf("%s: back-off 10s restarting failed container=%s pod=%s_kube-system", crashBackOff, name, pod)
}

const crashBackOff = "CrashLoopBackOff"

func (p *staticPodState) isCrashLooping(name string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return strings.HasPrefix(p.waitReason[name], crashBackOff)
}

// unknownFlag returns a configured flag that Talos' default etcd does not support, or "".
func (s *etcdService) unknownFlag() string {
	c := s.node.config().Cluster()
	if c == nil || c.Etcd() == nil || len(c.Etcd().ExtraArgs()) == 0 {
		return ""
	}
	if old := s.node.config().RawV1Alpha1().ClusterConfig.EtcdConfig; old.ContainerImage != "" {
		return ""
	}
	for _, name := range slices.Sorted(maps.Keys(c.Etcd().ExtraArgs())) {
		if !slices.Contains(kubeReleases()[s.node.etcdMinor()].namesByProgram["etcd"], name) {
			return name
		}
	}
	return ""
}

package talosnode

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/api/resource"
	kubeletconfig "k8s.io/kubelet/config/v1beta1"
)

// kubeletSettings are the settings that a kubelet starts with.
type kubeletSettings struct {
	*kubeletconfig.KubeletConfiguration
}

// kubeletConfigError returns the error with which the kubelet exits because of its settings, or nil. It covers common mistakes,
// not every rule.
func (k *kubeRuntime) kubeletConfigError() error {
	spec := k.kubeletSpec()
	if spec == nil {
		return nil
	}
	decoded, err := decodeKubeletConfig(spec.ExtraConfig(), minorVersion(k.node.bootInfo.Version))
	if err != nil {
		return err
	}
	s := kubeletSettings{decoded}
	s.setDefaults(spec.ExtraConfig())
	s.applyFlags(spec.ExtraArgs())

	if err := s.validate(minorVersion(imageTag(spec.Image()))); err != nil {
		return fmt.Errorf("failed to validate kubelet configuration, error: invalid configuration: %w", err)
	}
	if err := s.validateResources(); err != nil {
		return fmt.Errorf("failed to run Kubelet: %w", err)
	}
	return nil
}

func (s kubeletSettings) validateResources() error {
	if err := validateReserved("kube", s.KubeReserved); err != nil {
		return err
	}
	if err := validateReserved("system", s.SystemReserved); err != nil {
		return err
	}
	if err := s.validateEviction(); err != nil {
		return err
	}
	return s.validateManagers()
}

// setDefaults fills in the defaults of Talos (kubelet_spec.go) and of the kubelet (pkg/kubelet/apis/config/v1beta1/defaults.go).
func (s kubeletSettings) setDefaults(extraConfig map[string]any) {
	if len(s.SystemReserved) == 0 {
		s.SystemReserved = map[string]string{"cpu": "50m"}
	}
	if _, ok := extraConfig["shutdownGracePeriod"]; !ok {
		s.ShutdownGracePeriod.Duration = 30 * time.Second
	}
	if _, ok := extraConfig["shutdownGracePeriodCriticalPods"]; !ok {
		s.ShutdownGracePeriodCriticalPods.Duration = 10 * time.Second
	}

	s.ImageGCHighThresholdPercent = cmp.Or(s.ImageGCHighThresholdPercent, new(int32(85)))
	s.ImageGCLowThresholdPercent = cmp.Or(s.ImageGCLowThresholdPercent, new(int32(80)))
	s.ContainerLogMaxFiles = cmp.Or(s.ContainerLogMaxFiles, new(int32(5)))
	s.ContainerLogMaxSize = cmp.Or(s.ContainerLogMaxSize, "10Mi")
}

// applyFlags overrides fields with command line flags.
func (s kubeletSettings) applyFlags(args map[string][]string) {
	flags := pflag.NewFlagSet("kubelet", pflag.ContinueOnError)
	for name, field := range map[string]*int32{
		"image-gc-high-threshold": s.ImageGCHighThresholdPercent, "image-gc-low-threshold": s.ImageGCLowThresholdPercent,
		"container-log-max-files": s.ContainerLogMaxFiles, "max-pods": &s.MaxPods,
	} {
		flags.Int32Var(field, name, *field, "")
	}
	for name, field := range map[string]*string{
		"container-log-max-size": &s.ContainerLogMaxSize, "cpu-manager-policy": &s.CPUManagerPolicy, "reserved-cpus": &s.ReservedSystemCPUs,
		"topology-manager-policy": &s.TopologyManagerPolicy, "system-reserved-cgroup": &s.SystemReservedCgroup, "kube-reserved-cgroup": &s.KubeReservedCgroup,
	} {
		flags.StringVar(field, name, *field, "")
	}
	for name, field := range map[string]*map[string]string{
		"eviction-hard": &s.EvictionHard, "eviction-soft": &s.EvictionSoft, "eviction-soft-grace-period": &s.EvictionSoftGracePeriod,
		"system-reserved": &s.SystemReserved, "kube-reserved": &s.KubeReserved,
	} {
		flags.StringToStringVar(field, name, *field, "")
	}
	flags.StringSliceVar(&s.EnforceNodeAllocatable, "enforce-node-allocatable", s.EnforceNodeAllocatable, "")
	flags.StringSliceVar(&s.AllowedUnsafeSysctls, "allowed-unsafe-sysctls", s.AllowedUnsafeSysctls, "")

	for name, values := range args {
		for _, value := range values {
			_ = flags.Set(name, strings.ReplaceAll(value, "<", "=")) // other flags do not matter here
		}
	}
}

// validate follows ValidateKubeletConfiguration.
func (s kubeletSettings) validate(kubeMinor int) error {
	high, low := *s.ImageGCHighThresholdPercent, *s.ImageGCLowThresholdPercent
	total, critical := s.ShutdownGracePeriod, s.ShutdownGracePeriodCriticalPods
	policies := []string{"none", "best-effort", "restricted", "single-numa-node"}

	switch {
	case high > 100:
		return fmt.Errorf("imageGCHighThresholdPercent (--image-gc-high-threshold) %d must be between 0 and 100, inclusive", high)
	case low >= high:
		return fmt.Errorf("imageGCLowThresholdPercent (--image-gc-low-threshold) %d must be less than imageGCHighThresholdPercent (--image-gc-high-threshold) %d", low, high)
	case s.MaxPods < 0:
		return fmt.Errorf("maxPods (--max-pods) %d must not be a negative number", s.MaxPods)
	case !slices.Contains(policies, cmp.Or(s.TopologyManagerPolicy, "none")):
		return fmt.Errorf("topologyManagerPolicy (--topology-manager-policy) %q must be one of: %q", s.TopologyManagerPolicy, policies)
	case critical.Duration > total.Duration:
		return fmt.Errorf("shutdownGracePeriodCriticalPods %v must be <= shutdownGracePeriod %v", critical, total)
	case len(s.ShutdownGracePeriodByPodPriority) > 0 && total.Duration > 0:
		return errors.New("cannot specify both shutdownGracePeriodByPodPriority and shutdownGracePeriod at the same time")
	case kubeMinor >= 30 && !slices.Contains([]string{"", "LimitedSwap", "NoSwap"}, s.MemorySwap.SwapBehavior):
		return fmt.Errorf(`memorySwap.swapBehavior %q must be one of: "", "LimitedSwap" or "NoSwap"`, s.MemorySwap.SwapBehavior)
	case *s.ContainerLogMaxFiles <= 1:
		return errors.New("containerLogMaxFiles must be greater than 1")
	}

	for owner, cgroup := range map[string]string{"system": s.SystemReservedCgroup, "kube": s.KubeReservedCgroup} {
		if cgroup == "" && slices.Contains(s.EnforceNodeAllocatable, owner+"-reserved") {
			return fmt.Errorf(`%sReservedCgroup (--%[1]s-reserved-cgroup) must be specified when "%[1]s-reserved" or "%[1]s-reserved-compressible" `+
				"included in enforceNodeAllocatable (--enforce-node-allocatable)", owner)
		}
	}
	return nil
}

// validateReserved follows parseResourceList in cmd/kubelet/app/server.go.
func validateReserved(owner string, reserved map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(reserved)) {
		if !slices.Contains([]string{"cpu", "memory", "ephemeral-storage", "pid"}, name) {
			return fmt.Errorf("--%s-reserved value failed to parse: cannot reserve %q resource", owner, name)
		}
		if _, err := resource.ParseQuantity(reserved[name]); err != nil {
			return fmt.Errorf("--%s-reserved value failed to parse: failed to parse quantity %q for %q resource: %w", owner, reserved[name], name, err)
		}
	}
	return nil
}

// validateEviction follows ParseThresholdConfig in pkg/kubelet/eviction/helpers.go.
func (s kubeletSettings) validateEviction() error {
	for _, thresholds := range []map[string]string{s.EvictionHard, s.EvictionSoft} {
		for _, signal := range slices.Sorted(maps.Keys(thresholds)) {
			if err := validateThreshold(signal, thresholds[signal]); err != nil {
				return err
			}
		}
	}
	for _, period := range s.EvictionSoftGracePeriod {
		if _, err := time.ParseDuration(period); err != nil {
			return err
		}
	}
	for signal, value := range s.EvictionSoft {
		if _, found := s.EvictionSoftGracePeriod[signal]; !found && value != "0%" && value != "100%" {
			return fmt.Errorf("failed to create kubelet: grace period must be specified for the soft eviction threshold %s", signal)
		}
	}
	return nil
}

var evictionSignal = regexp.MustCompile(`^((memory|allocatableMemory|pid)\.available|(node|image|container)fs\.(available|inodesFree))$`)

func validateThreshold(signal, value string) error {
	if !evictionSignal.MatchString(signal) {
		return fmt.Errorf("unsupported eviction signal %s", signal)
	}
	if number, isPercentage := strings.CutSuffix(value, "%"); isPercentage {
		percent, err := strconv.ParseFloat(number, 32)
		if percent > 100 {
			return fmt.Errorf("eviction percentage threshold %s must be <= 100%%: %s", signal, value)
		}
		return err
	}
	q, err := resource.ParseQuantity(value)
	if err == nil && q.Sign() <= 0 {
		return fmt.Errorf("eviction threshold %s must be positive: %s", signal, &q)
	}
	return err
}

var namespacedSysctl = regexp.MustCompile(`^(net\.|fs\.mqueue\.|kernel\.(sem|shm|msg))`)

// validateManagers returns the same errors as the constructors in pkg/kubelet/{cm/cpumanager,logs,sysctl}.
func (s kubeletSettings) validateManagers() error {
	noCPU := func(reserved map[string]string) bool {
		q, _ := resource.ParseQuantity(reserved["cpu"])
		return q.IsZero()
	}
	switch s.CPUManagerPolicy {
	case "", "none":
	case "static":
		if s.ReservedSystemCPUs == "" && noCPU(s.SystemReserved) && noCPU(s.KubeReserved) {
			return errors.New("[cpumanager] unable to determine reserved CPU resources for static policy")
		}
	default:
		return fmt.Errorf("unknown policy: %q", s.CPUManagerPolicy)
	}

	if _, err := resource.ParseQuantity(s.ContainerLogMaxSize); err != nil {
		return fmt.Errorf("failed to create kubelet: failed to initialize container log manager: failed to parse container log max size %q: %w", s.ContainerLogMaxSize, err)
	}
	for _, name := range s.AllowedUnsafeSysctls {
		if !namespacedSysctl.MatchString(strings.ReplaceAll(name, "/", ".")) {
			return fmt.Errorf("failed to create kubelet: the sysctls %q are not known to be namespaced", strings.TrimSuffix(name, "*"))
		}
	}
	return nil
}

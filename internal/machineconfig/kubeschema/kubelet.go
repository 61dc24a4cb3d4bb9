package kubeschema

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"path"
	"regexp"
	"slices"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"k8s.io/apimachinery/pkg/util/validation"
)

// The rules follow ValidateKubeletConfiguration (pkg/kubelet/apis/config/validation) unless a comment names another source. The
// defaults of Talos are in NewKubeletConfiguration (controllers/k8s/kubelet_spec.go).

const (
	kubeletType    = "kubelet.KubeletConfiguration"
	kubeletSubject = "kubelet configuration"
)

func (ck *checker) checkKubelet() {
	c := ck.config.K8sKubeletConfig()
	if c == nil {
		return
	}
	content, args := c.ExtraConfig(), c.ExtraArgs()
	if len(content) == 0 && len(args) == 0 {
		return
	}

	root := ck.newFile(kubeletSubject, content, neverStartsMessage("the kubelet"))
	before := len(ck.faults)
	ck.talosDecoder("Talos cannot parse it, so the kubelet would not start on a new node or after a reboot").strict().decode(root, kubeletType)
	program := ck.programDecoder("the kubelet", c.Image(), "")
	if len(ck.faults) == before { // Talos passes on fields that an older kubelet lacks
		program.decode(root, kubeletType)
	}

	if args["config-dir"] != nil { // files in that directory may override any setting
		return
	}
	s := newKubeletSettings(root, args, program.minor)
	s.checkRanges()
	s.checkEnums()
	s.checkGates()
	s.checkImageGCAndPulls()
	s.checkShutdown()
	s.checkLogs()
	s.checkSysctls()
	s.checkTaints()
	s.checkEviction()
	s.checkReserved()
	s.checkEnforceNodeAllocatable()
	s.checkCPUManager()
	s.checkMemoryManager()
	s.warnOfTalosConflicts()
}

// warnOfTalosConflicts warns of settings that the kubelet accepts but that conflict with how Talos runs it.
func (s kubeletSettings) warnOfTalosConflicts() {
	for _, name := range []string{"staticPodURL", "containerRuntimeEndpoint"} {
		if v := s.root.get(name); !v.isEmpty() && !v.equals("unix://"+constants.CRIContainerdAddress) {
			v.warn("is overwritten by Talos", "remove it")
		}
	}

	port := s.get("healthzPort")
	if n, ok := port.integer(); ok && n != 10248 { // HealthFunc in system/services/kubelet.go
		port.report("is not 10248, where Talos checks the kubelet's health", "the node would never become healthy", "remove it", true)
	}
	if fail := s.get("failSwapOn"); fail.equals(true) && len(s.root.file.config.SwapVolumeConfigs()) > 0 {
		fail.report("is true with a SwapVolumeConfig", "the kubelet does not start once swap is enabled", "remove it: Talos sets it to false", true)
	}
}

// misplacedKubeletHints covers settings that users wrongly put in the kubelet's configuration. Keys are normalized names.
var misplacedKubeletHints = map[string]string{
	"extraargs":     "move it one level up, next to the configuration",
	"extramounts":   "move it one level up, next to the configuration",
	"image":         "move it one level up, next to the configuration",
	"nodeip":        "set node IP subnets in machine.kubelet.nodeIP, or in nodeIP of KubeNodeConfig since Talos 1.14",
	"nodelabels":    "set labels in machine.nodeLabels, or in labels of KubeNodeConfig since Talos 1.14",
	"cloudprovider": "this is only a flag: set cloud-provider under extraArgs",
}

func (s kubeletSettings) checkRanges() {
	for _, name := range []string{
		"eventBurst", "eventRecordQPS", "kubeAPIBurst", "kubeAPIQPS", "maxOpenFiles", "maxPods", "nodeLeaseDurationSeconds",
		"podsPerCore", "registryBurst", "registryPullQPS",
	} {
		s.get(name).checkRange(0, noLimit)
	}
	s.get("healthzPort").checkRange(0, 65535)
	s.get("readOnlyPort").checkRange(0, 65535)
	s.get("iptablesDropBit").checkRange(0, 31)
	s.get("iptablesMasqueradeBit").checkRange(0, 31)
	s.get("nodeStatusMaxImages").checkRange(-1, noLimit)
	s.get("oomScoreAdj").checkRange(-1000, 1000)
	s.get("cpuCFSQuotaPeriod").checkDurationRange(time.Millisecond, time.Second)
	s.get("crashLoopBackOff").get("maxContainerRestartPeriod").checkDurationRange(time.Second, 5*time.Minute)

	factor := s.get("memoryThrottlingFactor")
	if f, ok := factor.number(); ok && (f <= 0 || f > 1) {
		factor.reject(fmt.Sprintf("cannot be %v", f), "use a number above 0 and up to 1, such as 0.9")
	}
	ids := s.get("userNamespaces").get("idsPerPod")
	if n, ok := ids.integer(); ok && (n <= 0 || n%(1<<16) != 0 || n >= 1<<32) {
		ids.reject(fmt.Sprintf("cannot be %d", n), "use a multiple of 65536 that is below 4294967296")
	}
}

func (s kubeletSettings) checkEnums() {
	s.get("hairpinMode").checkOneOf("promiscuous-bridge", "hairpin-veth", "none")
	s.get("topologyManagerPolicy").checkOneOf("none", "best-effort", "restricted", "single-numa-node")
	s.get("topologyManagerScope").checkOneOf("container", "pod")
	s.get("memoryReservationPolicy").checkOneOf("None", "TieredReservation")
	s.get("configMapAndSecretChangeDetectionStrategy").checkOneOf("Watch", "Cache", "Get") // NewMainKubelet
	s.get("logging").get("format").checkOneOf("json", "text")

	behaviors := []string{"LimitedSwap", "NoSwap"}
	if s.minor < 30 {
		behaviors = []string{"LimitedSwap", "UnlimitedSwap"}
	}
	s.get("memorySwap").get("swapBehavior").checkOneOf(behaviors...)

	if once := s.get("runOnce"); once.equals(true) && s.minor >= 32 {
		once.reject("cannot be true since Kubernetes v1.32", "remove it")
	}

	// InitializeTLS in cmd/kubelet/app/server.go
	s.get("tlsMinVersion").checkOneOf("VersionTLS13", "VersionTLS12", "VersionTLS11", "VersionTLS10")
	for _, suite := range s.get("tlsCipherSuites").items() {
		suite.checkOneOf(cipherSuites()...)
	}
}

// cipherSuites returns Go's cipher suites, plus two older names that Kubernetes still accepts (ciphersuites_flag.go in
// k8s.io/component-base).
func cipherSuites() []string {
	names := []string{"TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305", "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305"}
	for _, suite := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		names = append(names, suite.Name)
	}
	return names
}

// checkGates rejects settings whose feature gate is off.
func (s kubeletSettings) checkGates() {
	const never = 1000
	differsFrom := func(v value, defaultValue time.Duration) bool { d, ok := v.duration(); return ok && d != defaultValue }
	requireGate := func(v value, used bool, gate string, onSince int) {
		if used && !v.isEmpty() && !s.gateMayBeEnabled(gate, onSince) {
			v.reject("requires the feature gate "+gate+", which is disabled", fmt.Sprintf("add featureGates: {%s: true}, or remove the field", gate))
		}
	}

	quota, age, policy := s.get("cpuCFSQuotaPeriod"), s.get("imageMaximumGCAge"), s.get("memoryReservationPolicy")
	query, serving := s.get("enableSystemLogQuery"), s.get("serverTLSBootstrap")
	requireGate(quota, differsFrom(quota, 100*time.Millisecond), "CustomCPUCFSQuotaPeriod", 36)
	requireGate(age, differsFrom(age, 0), "ImageMaximumGCAge", 30)
	requireGate(policy, policy.equals("TieredReservation"), "MemoryQoS", 37)
	requireGate(query, query.equals(true), "NodeLogQuery", 36)
	requireGate(serving, serving.equals(true), "RotateKubeletServerCertificate", 0)
	requireGate(s.get("memorySwap").get("swapBehavior"), true, "NodeSwap", 30)
	requireGate(s.get("crashLoopBackOff").get("maxContainerRestartPeriod"), true, "KubeletCrashLoopBackOffMax", 35)
	requireGate(s.get("imagePullCredentialsVerificationPolicy"), true, "KubeletEnsureSecretPulledImages", 35)
	requireGate(s.get("defaultPodSysctls"), true, "DefaultPodSysctls", never)

	if query.equals(true) && s.get("enableSystemLogHandler").equals(false) {
		query.reject("requires enableSystemLogHandler, which is false", "remove one of them")
	}
}

func (s kubeletSettings) checkImageGCAndPulls() {
	high, low := s.get("imageGCHighThresholdPercent").orDefault(85), s.get("imageGCLowThresholdPercent").orDefault(80)
	high.checkRange(0, 100)
	low.checkRange(0, 100)
	h, knownHigh := high.integer()
	l, knownLow := low.integer()
	if knownHigh && knownLow && 0 <= h && h <= l && l <= 100 {
		low.reject(fmt.Sprintf("(%d) is not below %s (%d)", l, high.path, h), "set both: the defaults are 80 (low) and 85 (high)")
	}

	maxAge, minAge := s.get("imageMaximumGCAge"), s.get("imageMinimumGCAge").orDefault("2m")
	maxAge.checkDurationRange(0, noLimit)
	maxDuration, _ := maxAge.duration()
	if minDuration, ok := minAge.duration(); ok && maxDuration > 0 && maxDuration <= cmp.Or(minDuration, 2*time.Minute) {
		maxAge.reject("is not above "+minAge.path, "use a longer duration: the default minimum age is 2m")
	}

	parallel := s.get("maxParallelImagePulls")
	parallel.checkRange(1, noLimit)
	if n, _ := parallel.integer(); n > 1 && s.get("serializeImagePulls").equals(true) {
		parallel.reject("is above 1 while serializeImagePulls is true", "remove serializeImagePulls: Talos sets it to false")
	}

	const allowlisted = "NeverVerifyAllowlistedImages"
	policy, allowlist := s.get("imagePullCredentialsVerificationPolicy"), s.get("preloadedImagesVerificationAllowlist")
	policy.checkOneOf("NeverVerify", "NeverVerifyPreloadedImages", allowlisted, "AlwaysVerify")
	if !allowlist.isEmpty() && !policy.equals(allowlisted) && !policy.isUnknown() {
		allowlist.reject("requires another policy", "set imagePullCredentialsVerificationPolicy: "+allowlisted+" as well")
	}
}

func (s kubeletSettings) checkShutdown() {
	const withoutPeriods = "set shutdownGracePeriod: 0s and shutdownGracePeriodCriticalPods: 0s: Talos defaults to 30s and 10s"
	period := func(name string, defaultValue time.Duration) (time.Duration, bool) {
		v := s.get(name)
		if _, written := s.root.raw.(map[string]any)[name]; !written {
			return defaultValue, true
		}
		d, ok := v.orDefault("0s").duration()
		if d != 0 && d < time.Second {
			v.reject(fmt.Sprintf("cannot be %s", v.raw), "use 0s, or 1s or more")
			return d, false
		}
		return d, ok
	}
	total, knownTotal := period("shutdownGracePeriod", constants.KubeletShutdownGracePeriod)
	critical, knownCritical := period("shutdownGracePeriodCriticalPods", constants.KubeletShutdownGracePeriodCriticalPods)

	switch byPriority := s.get("shutdownGracePeriodByPodPriority"); {
	case !knownTotal || !knownCritical || total == 0 && critical == 0:
	case !s.gateMayBeEnabled("GracefulNodeShutdown", 0):
		s.root.reject("the feature gate GracefulNodeShutdown is disabled, but there is a shutdown grace period", withoutPeriods)
	case !byPriority.isEmpty():
		byPriority.reject("cannot be used with the other shutdown grace periods", withoutPeriods)
	case critical > total:
		s.get("shutdownGracePeriod").reject(fmt.Sprintf("(%s) is shorter than shutdownGracePeriodCriticalPods (%s), which it includes", total, critical),
			"set both: Talos defaults to 30s, and 10s for critical pods")
	}
}

func (s kubeletSettings) checkLogs() {
	s.get("containerLogMaxFiles").checkRange(2, noLimit)
	s.get("containerLogMaxWorkers").checkRange(1, noLimit)
	s.get("containerLogMonitorInterval").checkDurationRange(3*time.Second, noLimit)

	size := s.get("containerLogMaxSize") // parseMaxSize in pkg/kubelet/logs
	if text, ok := size.text(); ok && text != "" {
		q, parsed := size.quantity()
		if _, whole := q.AsInt64(); !parsed || !whole {
			size.reject(fmt.Sprintf("cannot be %q", text), "use an integer with Ki, Mi or Gi, such as 50Mi")
		}
	}

	dir := s.get("podLogsDir")
	if text, ok := dir.text(); ok && text != "" && (!path.IsAbs(text) || path.Clean(text) != text) {
		dir.reject(fmt.Sprintf("cannot be %q", text), "use "+path.Clean("/"+text))
	}
}

var (
	// sysctlPattern matches a sysctl name, which may end in a star (IsValidSysctlPattern in pkg/apis/policy/validation).
	sysctlPattern = regexp.MustCompile(`^([a-z0-9]([-_a-z0-9]*[a-z0-9])?[./])*([a-z0-9][-_a-z0-9]*)?[a-z0-9*]$`)
	// namespacedSysctl matches the sysctls that a pod can set for itself (node/util/sysctl in k8s.io/component-helpers). Older
	// kubelets accept any name that starts with kernel.shm or kernel.msg.
	namespacedSysctl = regexp.MustCompile(`^(net[./]|fs[./]mqueue[./]|kernel[./](shm|msg|sem\*?$))`)
)

// checkSysctls follows NewAllowlist in pkg/kubelet/sysctl.
func (s kubeletSettings) checkSysctls() {
	check := func(v value, names []string) {
		for _, name := range names {
			switch {
			case !sysctlPattern.MatchString(name):
				v.reject(fmt.Sprintf("has %q, which is not a sysctl name", name), "use one name per item, such as net.core.somaxconn or net.*")
			case !namespacedSysctl.MatchString(name):
				v.reject(fmt.Sprintf("has %q, which is not namespaced", name),
					"pods can set net.*, fs.mqueue.*, kernel.shm*, kernel.msg* and kernel.sem; set others for the node in machine.sysctls, since Talos 1.14 in SysctlConfig")
			}
		}
	}
	allowed, defaults := s.get("allowedUnsafeSysctls"), s.get("defaultPodSysctls")
	check(allowed, allowed.stringItems())
	check(defaults, defaults.keys())
}

func (s kubeletSettings) checkTaints() {
	for _, taint := range s.get("registerWithTaints").items() {
		taint.get("effect").checkOneOf("NoSchedule", "PreferNoSchedule", "NoExecute")
		taint.get("key").orDefault("").checkWith(validation.IsQualifiedName, "use a key such as example.com/dedicated, with value and effect as separate fields")
		taint.get("value").checkWith(validation.IsValidLabelValue, "use at most 63 letters, digits, dashes, underscores and dots")
	}
}

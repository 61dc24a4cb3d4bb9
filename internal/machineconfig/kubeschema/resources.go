package kubeschema

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"k8s.io/apimachinery/pkg/api/resource"
)

// This file has the kubelet's rules for node resources: eviction thresholds and reservations.

var evictionSignals = []string{
	"memory.available", "nodefs.available", "nodefs.inodesFree", "imagefs.available", "imagefs.inodesFree",
	"containerfs.available", "containerfs.inodesFree", "allocatableMemory.available", "pid.available",
}

// checkEviction follows ParseThresholdConfig in pkg/kubelet/eviction.
func (s kubeletSettings) checkEviction() {
	hard, soft := s.get("evictionHard"), s.get("evictionSoft")
	periods, reclaim := s.get("evictionSoftGracePeriod"), s.get("evictionMinimumReclaim")

	for _, signal := range hard.checkKeys(evictionSignals...) {
		checkEvictionThreshold(hard.get(signal))
	}
	withPeriod := periods.checkKeys(evictionSignals...)
	mistyped := len(withPeriod) < len(periods.keys())
	for _, signal := range soft.checkKeys(evictionSignals...) {
		v := soft.get(signal)
		checkEvictionThreshold(v)
		if off := v.equals("0%") || v.equals("100%"); !off && !mistyped && periods.get(signal).raw == nil {
			v.reject("has no grace period", fmt.Sprintf("add evictionSoftGracePeriod: {%s: 1m30s} next to evictionSoft", signal))
		}
	}

	for _, signal := range withPeriod {
		v := periods.get(signal).orDefault("")
		if text, ok := v.text(); ok && !isDuration(v) {
			v.reject(fmt.Sprintf("cannot be %q", text), durationHint(v))
		}
		v.checkDurationRange(0, noLimit)
	}
	for _, signal := range reclaim.checkKeys(evictionSignals...) {
		v := reclaim.get(signal).orDefault("")
		if text, ok := v.text(); ok {
			if n, percent, ok := parseAmount(text); !ok || n < 0 || percent && n == 0 {
				v.reject(fmt.Sprintf("cannot be %q", text), amountHint)
			}
		}
	}
}

const amountHint = "use a quantity above zero such as 500Mi or 1Gi, or a percentage such as 10%"

func checkEvictionThreshold(v value) {
	text, ok := v.orDefault("").text()
	if !ok {
		return
	}
	if n, percent, ok := parseAmount(text); !ok || n < 0 || percent && n > 100 || !percent && n == 0 {
		v.reject(fmt.Sprintf("cannot be %q", text), amountHint+"; 0% disables the threshold")
	}
}

// parseAmount parses a percentage or a quantity.
func parseAmount(text string) (n float64, percent, ok bool) {
	if strings.HasSuffix(text, "%") {
		n, err := strconv.ParseFloat(strings.TrimRight(text, "%"), 32)
		return n, true, err == nil
	}
	q, err := resource.ParseQuantity(text)
	return q.AsApproximateFloat64(), false, err == nil
}

var cpuSet = regexp.MustCompile(`^\d+(-\d+)?(,\d+(-\d+)?)*$`)

// checkReserved follows parseResourceList in cmd/kubelet/app/server.go.
func (s kubeletSettings) checkReserved() {
	cpus := s.get("reservedSystemCPUs")
	for _, list := range []value{s.get("systemReserved"), s.get("kubeReserved")} {
		for _, name := range list.checkKeys("cpu", "memory", "ephemeral-storage", "pid") {
			v := list.get(name).orDefault("")
			if name == "cpu" && !cpus.isEmpty() { // the kubelet replaces it with the number of these CPUs
				continue
			}
			if q, ok := v.quantity(); isString(v) && (!ok || q.Sign() < 0) {
				v.reject(fmt.Sprintf("cannot be %q", v.raw), quantityHint(v))
			}
		}
	}

	if text, ok := cpus.text(); ok && text != "" && !cpuSet.MatchString(text) {
		cpus.reject(fmt.Sprintf("cannot be %q", text), `list CPU numbers without spaces, such as "0-1,8"`)
	}
	for _, name := range []string{"systemReservedCgroup", "kubeReservedCgroup"} {
		if group := s.get(name); !cpus.isEmpty() && !group.isEmpty() {
			cpus.reject("cannot be used with "+group.path, "remove one of them")
		}
	}
}

func (s kubeletSettings) checkEnforceNodeAllocatable() {
	list := s.get("enforceNodeAllocatable").orDefault([]any{"pods"})
	allowed := []string{"pods", "system-reserved", "kube-reserved", "none"}
	if s.minor >= 32 {
		allowed = append(allowed, "system-reserved-compressible", "kube-reserved-compressible")
	}
	for _, item := range list.items() {
		item.checkOneOf(allowed...)
	}
	if s.minor >= 31 {
		list.checkUnique()
	}

	enforced := list.stringItems()
	for _, owner := range []string{"system", "kube"} {
		if slices.ContainsFunc(enforced, func(e string) bool { return strings.HasPrefix(e, owner+"-reserved") }) && s.get(owner+"ReservedCgroup").isEmpty() {
			list.reject(fmt.Sprintf("has %s-reserved, but %[1]sReservedCgroup is missing", owner), "remove the item, or specify an existing cgroup in "+owner+"ReservedCgroup")
		}
	}
	if slices.Contains(enforced, "none") && len(enforced) > 1 {
		list.reject("combines none with other items", "use none alone, or remove it")
	}

	perQOS := s.get("cgroupsPerQOS")
	if _, byFlag := s.flags["enforcenodeallocatable"]; perQOS.equals(false) && !byFlag && slices.Contains(enforced, "pods") {
		perQOS.reject("is false while enforceNodeAllocatable has pods", "remove it")
	}
}

// checkCPUManager follows NewManager in pkg/kubelet/cm/cpumanager.
func (s kubeletSettings) checkCPUManager() {
	policy, options := s.get("cpuManagerPolicy").orDefault("none"), s.get("cpuManagerPolicyOptions")
	policy.checkOneOf("none", "static")
	if policy.equals("none") && !options.isEmpty() {
		options.reject("requires the static policy", "also set cpuManagerPolicy: static")
	}
	if !policy.equals("static") {
		return
	}

	for _, name := range options.checkKeys("full-pcpus-only", "distribute-cpus-across-numa", "align-by-socket", "distribute-cpus-across-cores",
		"strict-cpu-reservation", "prefer-align-cpus-by-uncorecache") {
		if text, ok := options.get(name).text(); ok && parseFlag([]string{text}, "bool") == Unknown {
			options.get(name).reject(fmt.Sprintf("cannot be %q", text), `use "true" or "false"`)
		}
	}
	if cpu, ok := s.totalReserved("cpu", constants.KubeletSystemReservedCPU); ok && cpu.IsZero() && s.get("reservedSystemCPUs").isEmpty() {
		policy.reject("is static, but no CPU is reserved", "set cpu: 500m under systemReserved: Talos adds its default reservations only if that map is empty")
	}
}

// checkMemoryManager follows validateReservedMemory in pkg/kubelet/cm/memorymanager.
func (s kubeletSettings) checkMemoryManager() {
	policy, nodes := s.get("memoryManagerPolicy"), s.get("reservedMemory")
	policy.checkOneOf("None", "Static")
	if !policy.equals("Static") || nodes.isUnknown() {
		return
	}
	const hint = "set reservedMemory: [{numaNode: 0, limits: {memory: SUM}}] with the sum of the memory in systemReserved, kubeReserved and evictionHard"

	var given []value
	for _, node := range nodes.items() {
		given = append(given, node.get("limits", "memory"))
	}
	have, knownHave := sumQuantities(given...)
	reserved, knownReserved := s.totalReserved("memory", s.talosReservedMemory())
	want, knownEvicted := sumQuantities(s.hardMemoryThreshold())
	want.Add(reserved)

	switch {
	case nodes.isEmpty():
		policy.reject("is Static, but reservedMemory is missing", hint)
	case knownHave && knownReserved && knownEvicted && !have.Equal(want):
		nodes.reject(fmt.Sprintf("has %s of memory, but the node reserves %s", &have, &want), hint)
	}
}

// talosReservedMemory returns the memory that Talos reserves for the system if systemReserved is empty.
func (s kubeletSettings) talosReservedMemory() string {
	switch k := s.root.file; {
	case k.talos.Minor < 8:
		return "192Mi"
	case k.config.Machine().Type().IsControlPlane():
		return constants.KubeletSystemReservedMemoryControlPlane
	}
	return constants.KubeletSystemReservedMemoryWorker
}

// hardMemoryThreshold follows loadConfigFile in cmd/kubelet/app/server.go.
func (s kubeletSettings) hardMemoryThreshold() value {
	hard := s.get("evictionHard")
	if _, byFlag := s.flags["evictionhard"]; !byFlag && (hard.isEmpty() || s.get("mergeDefaultEvictionSettings").equals(true)) {
		return hard.get("memory.available").orDefault("100Mi")
	}
	return hard.get("memory.available")
}

// totalReserved returns the amount of a resource that the kubelet withholds from pods.
func (s kubeletSettings) totalReserved(name, talosDefault string) (resource.Quantity, bool) {
	return sumQuantities(s.get("systemReserved").orDefault(map[string]any{name: talosDefault}).get(name), s.get("kubeReserved").get(name))
}

// sumQuantities returns false if a value is not a quantity, such as a percentage.
func sumQuantities(values ...value) (total resource.Quantity, ok bool) {
	for _, v := range values {
		q, ok := v.orDefault("0").quantity()
		if !ok {
			return total, false
		}
		total.Add(q)
	}
	return total, true
}

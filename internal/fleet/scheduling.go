package fleet

import "github.com/talos-manager/talos-manager/internal/base/lists"

// NoCNIReason is why a node is not Ready if its kubelet only lacks a pod network, and the cluster has no CNI.
// It is stored as a server's StateReason.
// It is stored and compared, so its text must not change.
const NoCNIReason = "no CNI is installed"

// AwaitsCNI reports whether the server's node works, and becomes Ready once the user installs a CNI.
func (s *Server) AwaitsCNI() bool { return s.State == Unhealthy && s.StateReason == NoCNIReason }

// StartupTaint keeps pods off a new node until the manager has replaced it with the taints of the rules.
var StartupTaint = Taint{Key: "talos-manager/rules-pending", Effect: NoSchedule}

// UninitializedTaint is the key of the taint that keeps pods off a node until a cloud controller has initialized it.
const UninitializedTaint = "node.cloudprovider.kubernetes.io/uninitialized"

// TaintingRules returns the rules that taint the node of s, or would if it had the right labels.
func TaintingRules(s *Server, rules []Rule) []Rule {
	return lists.Filter(rules, func(r Rule) bool { return !r.Off && len(r.Taints) > 0 && r.MayMatch(s) })
}

// Recipes that a new cluster's setup applies. Each has one patch, of the same name.
const (
	RecipeNoCNI            = "cni-none"
	RecipeControlPlanePods = "control-plane-workloads"
)

// ControlPlanePodsCommand returns the command that lets a cluster's control planes run ordinary pods.
func ControlPlanePodsCommand(cluster string) Remedy {
	return Command("recipe apply", RecipeControlPlanePods, "--layer", "cluster/"+cluster)
}

package machineconfig

import (
	"regexp"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// problems returns the errors in a finished config: settings that a node would reject or fail with, and a wrong node name. If
// there are none and r.node is set, it returns the problems specific to that node.
func (r *rendering) problems(c config.Provider) []problem {
	all := validationProblems(c, r.in.TalosVersion)
	if r.in.EnforceNodeName && c.CompleteForBoot() {
		all = append(all, r.in.nameProblems(c)...)
	}
	all = append(all, r.in.upgradeProblems(c)...)
	if r.node != nil && len(all) == 0 {
		return r.node.check(c, r.in).all()
	}
	return all
}

// nameProblems reports a node name that differs from the variable hostname. The manager finds the node in Kubernetes and etcd by
// that name, and would drain a node that does not exist.
//
// Talos splits the hostname at its first dot. etcd gets the first part (controllers/etcd/spec.go). So does the kubelet, unless
// it registers with the FQDN (controllers/k8s/nodename.go) or has its own hostname-override (controllers/k8s/kubelet_spec.go).
func (in *Input) nameProblems(c config.Provider) []problem {
	want, fqdn := in.Variables["hostname"], ""
	if h := c.NetworkHostnameConfig(); h != nil {
		fqdn = h.Hostname()
	}
	if fqdn == "" {
		return []problem{{"Talos would choose the hostname" + wrongNameSuffix, "keep the hostname that the manager sets"}}
	}

	host, _, _ := strings.Cut(fqdn, ".")
	override := kubeletHostnameOverride(c)
	switch node := c.K8sNodeConfig(); {
	case host != want && (in.Role == fleet.ControlPlane || override == "" && NormalizeNodeName(host) != NormalizeNodeName(want)):
		return []problem{in.wrongNameProblem(host)}
	case override != "" && NormalizeNodeName(override) != NormalizeNodeName(want):
		return []problem{in.wrongNameProblem(override)}
	case override == "" && host != fqdn && node != nil && node.RegisterWithFQDN():
		return []problem{{
			"with registerWithFQDN, the node would register with its fully qualified hostname" + wrongNameSuffix,
			"remove registerWithFQDN, or the hostname's domain",
		}}
	}
	return nil
}

// wrongNameSuffix omits the node's name, so that servers that fail for the same reason are grouped.
const wrongNameSuffix fleet.Message = ": the manager expects another name and would lose track of the node"

func (in *Input) wrongNameProblem(name string) problem {
	rename := fleet.Command("server assign", in.Server, "--hostname", fleet.NodeName(name))
	return problem{
		fleet.Messagef("the node would be named %q%s", name, wrongNameSuffix),
		fleet.Messagef("remove the name, or use ${hostname}. To change a node name, set it before the install: %s", rename),
	}
}

// kubeletHostnameOverride returns the last value of the kubelet's hostname-override argument, or "".
func kubeletHostnameOverride(c config.Provider) string {
	kubelet := c.K8sKubeletConfig()
	if kubelet == nil {
		return ""
	}
	values := kubelet.ExtraArgs()["hostname-override"]
	if len(values) == 0 {
		return ""
	}
	return values[len(values)-1]
}

var notInNodeName = regexp.MustCompile(`[^A-Za-z0-9_.-]`)

// NormalizeNodeName converts a hostname to a Kubernetes node name as Talos does (controllers/k8s/internal/nodename).
func NormalizeNodeName(hostname string) string {
	name := strings.ToLower(notInNodeName.ReplaceAllString(hostname, ""))
	return strings.Trim(strings.ReplaceAll(name, "_", "-"), "-.")
}

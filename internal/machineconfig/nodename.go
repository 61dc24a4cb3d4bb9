package machineconfig

import (
	"fmt"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// problems lists what is wrong with a finished config: what a node would refuse or die of, and a name that is not the node's. If there is
// nothing of that, it lists what speaks against the config on k.node.
func (k *making) problems(c config.Provider) []problem {
	all := problemsOf(c, k.in.TalosVersion)
	if k.in.FixedName && c.CompleteForBoot() {
		all = append(all, k.in.nameProblems(c)...)
	}
	all = append(all, k.in.upgradeProblems(c)...)
	if k.node != nil && len(all) == 0 {
		return k.node.judge(c, k.in).all()
	}
	return all
}

// nameProblems reports a config that gives the node another name than the variable hostname has. The manager finds the node in
// Kubernetes and in etcd by that name, and would drain a node that is not there.
//
// Talos splits the hostname at its first dot. etcd gets the first part (controllers/etcd/spec.go). So does the kubelet, unless it
// registers with the FQDN (controllers/k8s/nodename.go) or has its own hostname-override (controllers/k8s/kubelet_spec.go).
func (in *Input) nameProblems(c config.Provider) []problem {
	want, fqdn := in.Variables["hostname"], ""
	if h := c.NetworkHostnameConfig(); h != nil {
		fqdn = h.Hostname()
	}
	if fqdn == "" {
		return []problem{{"the hostname would be left to Talos" + losesNode, "leave the hostname as the manager sets it"}}
	}

	host, _, _ := strings.Cut(fqdn, ".")
	override := kubeletOverride(c)
	switch node := c.K8sNodeConfig(); {
	case host != want && (in.Role == fleet.ControlPlane || override == "" && kubeletName(host) != kubeletName(want)):
		return []problem{in.otherName(host)}
	case override != "" && kubeletName(override) != kubeletName(want):
		return []problem{in.otherName(override)}
	case override == "" && host != fqdn && node != nil && node.RegisterWithFQDN():
		return []problem{{
			"with registerWithFQDN, Kubernetes would know the node by its hostname with the domain" + losesNode,
			"leave out registerWithFQDN, or the domain of the hostname",
		}}
	}
	return nil
}

// losesNode does not say which name the node has: servers that break for the same reason are listed together.
const losesNode = ": the manager knows the node by another name, and would lose it"

func (in *Input) otherName(name string) problem {
	rename := fleet.Command("server assign", in.Server, "--hostname", fleet.NodeName(name))
	return problem{
		fmt.Sprintf("the node would be called %q%s", name, losesNode),
		"leave the name out, or write ${hostname}. A server gets another node name before it is installed: " + rename.Command,
	}
}

// kubeletOverride returns the kubelet's argument hostname-override, "" if it has none. Of several, the last one counts.
func kubeletOverride(c config.Provider) string {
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

// kubeletName spells a hostname as Talos does for Kubernetes.
func kubeletName(hostname string) string {
	return strings.ReplaceAll(strings.ToLower(hostname), "_", "-")
}

package cli

import (
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/cli/up"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
)

func addSetupFlags(cmd *cobra.Command, s *up.SetupFlags, patches *[]string) {
	f := cmd.Flags()
	f.BoolVar(&s.Production, "production", false,
		"short for --create-network --create-load-balancer --firewall --addons hccm,hcloud-csi,metrics-server")
	f.BoolVar(&s.CreateNetwork, "create-network", false, "create a private network for etcd, kubelet and pod traffic")
	f.BoolVar(&s.CreateLoadBalancer, "create-load-balancer", false, "create a load balancer for the Kubernetes API")
	f.BoolVar(&s.Firewall, "firewall", false,
		"enable a new cluster's firewall, which closes unneeded ports; the default at the prompt, but not with --yes")
	f.StringSliceVar(&s.Addons, "addons", nil, "add-ons to install: hccm, hcloud-csi, metrics-server, or none")
	f.StringVar(&s.CNI, "cni", "", "pod network: flannel or cilium; default: flannel")
	f.BoolVar(&s.ShareToken, "share-token", false, term.ShareTokenUsage)
	f.BoolVar(&s.ScheduleOnControlPlanes, "schedule-on-control-planes", false,
		"run workloads on the control planes; without workers, the default at the prompt and with --production")
	f.StringVar(&s.TalosVersion, "talos-version", "", "Talos version, like v1.14.1 or v1.14; default: the latest known")
	f.StringVar(&s.KubernetesVersion, "kubernetes-version", "",
		"Kubernetes version, like v1.36.3 or v1.36; default: that of the Talos version")
	f.StringArrayVar(patches, "patch", nil, "machine config patch for all nodes, as YAML or @FILE; repeatable")
	completeFlagValues(cmd, "addons", append(addon.Production(), "none")...)
	completeFlagValues(cmd, "cni", fleet.Flannel, fleet.Cilium)
}

// readSetupFlags notes which flags are given, and reads the patches. A patch is named after its file.
func (p *program) readSetupFlags(cmd *cobra.Command, s *up.SetupFlags, patches []string) error {
	cmd.Flags().Visit(func(f *pflag.Flag) { s.Given = append(s.Given, f.Name) })

	read, err := p.readPatches("patch", patches)
	taken := map[string]bool{}
	for _, patch := range read {
		if strings.TrimSpace(patch.Text) == "" {
			return &term.UsageError{Text: "up: patch " + patch.Name + " is empty", Hint: "check its contents, or omit it"}
		}
		name := fleet.FreeNodeName(taken, filepath.Base(patch.Name))
		taken[name] = true
		s.Patches = append(s.Patches, client.Patch{Name: name, Text: patch.Text})
	}
	return err
}

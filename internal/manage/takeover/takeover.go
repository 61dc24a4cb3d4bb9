// Package takeover creates the records of a cluster that another tool set up, so that the manager renders the machine
// configs that its nodes already run. Package extract finds the settings; this package stores them as patches in the
// widest layer that fits.
//
//   - FromNodes records a cluster with all its nodes, in one transaction.
//   - FromConfig records a cluster from the machine config of one control plane. ImportVersions and ImportSettings
//     complete it when its nodes are adopted.
//
// It never contacts a node: package adopt does that.
package takeover

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/extract"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Report lists which settings of a running cluster were imported and which were not. The entries are text for users and
// contain no secrets.
type Report struct {
	Imported []string // "Talos v1.11.6"
	Skipped  []string // each with the reason
}

// Empty reports whether there was nothing to take over.
func (t Report) Empty() bool { return len(t.Imported)+len(t.Skipped) == 0 }

// FromConfig is like CreateCluster, but also accepts a running cluster. If n.Secrets is the machine config of a control
// plane, it supplies the endpoint and versions that the request leaves empty. Its other non-default settings become patches of
// the cluster and its control planes. An endpoint equal to suggestedEndpoint was not typed by the user, so the config's endpoint
// wins.
func FromConfig(ctx context.Context, m *manage.Manager, actor string, n client.NewCluster, suggestedEndpoint string) (fleet.Cluster, Report, error) {
	running := incoming.ExtractConfig([]byte(n.Secrets))
	if n.Secrets != "" {
		bundle, err := m.ExtractSecrets([]byte(n.Secrets))
		if err != nil {
			return fleet.Cluster{}, Report{}, err
		}
		n.Secrets = string(bundle)
	}
	if !extract.IsCompleteConfig(running) {
		if n.LoadBalancer != "" && n.Endpoint == suggestedEndpoint {
			n.Endpoint = ""
		}
		c, err := m.CreateCluster(ctx, actor, n)
		return c, Report{}, err
	}
	info, err := extract.ReadCluster(running)
	if err != nil {
		return fleet.Cluster{}, Report{}, err
	}
	if n.Endpoint == suggestedEndpoint && info.Endpoint != "" {
		n.Endpoint = ""
	}
	var report Report
	for _, f := range []struct {
		what   string
		to     *string
		config string
	}{{"endpoint", &n.Endpoint, info.Endpoint}, {"Talos", &n.TalosVersion, info.Talos}, {"Kubernetes", &n.KubernetesVersion, info.Kubernetes}} {
		switch {
		case f.config == "":
			report.Skipped = append(report.Skipped, f.what+": not set in the config. Check it against the running cluster")
		case *f.to == "":
			*f.to = f.config
			fallthrough
		case *f.to == f.config:
			report.Imported = append(report.Imported, f.what+" "+f.config)
		default:
			report.Skipped = append(report.Skipped, fmt.Sprintf("%s: the config has %s, but you specified %s", f.what, f.config, *f.to))
		}
	}

	if talos := machineconfig.MinTalosForKubernetes(n.TalosVersion, n.KubernetesVersion); info.Talos == n.TalosVersion && talos != n.TalosVersion {
		report.Skipped = append(report.Skipped, fmt.Sprintf("Talos: the config has an installer for %s, which cannot run Kubernetes %s. The nodes report their versions when you adopt them", n.TalosVersion, n.KubernetesVersion))
		n.TalosVersion = talos
	}

	c, err := m.BuildCluster(ctx, n, time.Time{})
	if err != nil {
		return c, report, err
	}
	if info.Endpoint != "" && info.Endpoint != strings.TrimSuffix(c.Endpoint, "/") {
		c.Issuer = info.Endpoint // otherwise pods would lose their tokens
	}
	if err := detectConfigForm(&c, running); err != nil {
		return c, report, err
	}
	settings, err := extract.Settings(running, baseInput(&c))
	if err != nil {
		return c, report, err
	}
	layers, firewallOn := layersFromSettings(c, settings, &report), inheritFirewall(c, settings, &report)
	return c, report, m.Store.Edit(ctx, "adopt cluster "+c.Name, nil, func(e *store.Edit) error {
		if _, err := e.CreateCluster(ctx, c); err != nil {
			return err
		}
		if firewallOn {
			if err := e.SetFirewallSettings(ctx, c.ID, fleet.FirewallSettings{On: true}); err != nil {
				return err
			}
		}
		for _, l := range layers {
			l.Actor, l.Reason, l.Verb = actor, "imported from a control plane's machine config", store.VerbSave
			if _, err := e.SaveLayer(ctx, l); err != nil {
				return err
			}
		}
		return e.Audit(ctx, actor, "cluster.create", "cluster", c.ID, "created "+c.Name+" at "+c.Endpoint+", already running: "+strings.Join(report.Imported[:min(len(report.Imported), 3)], ", "))
	})
}

// inheritFirewall reports whether a cluster starts with its firewall on. That needs a new endpoint, as in a restore:
// otherwise its nodes may be running, and the default settings would close their custom ports.
func inheritFirewall(c fleet.Cluster, settings []extract.Setting, report *Report) bool {
	if !slices.ContainsFunc(settings, func(s extract.Setting) bool { return s.IsFirewall }) {
		return false
	}
	command := fleet.Command("cluster firewall", c.Name, "on").String()
	if hasNewEndpoint := c.Issuer != ""; !hasNewEndpoint {
		report.Skipped = append(report.Skipped, "generated firewall rules\nthe firewall is disabled. Enable it with your custom rules: "+command)
		return false
	}
	report.Imported = append(report.Imported, "firewall enabled with default settings")
	report.Skipped = append(report.Skipped, "custom firewall rules and CIDRs\nif you had any, add them as flags of: "+command)
	return true
}

// layersFromSettings turns the settings in which a control plane's config differs from the default into layers of patches.
func layersFromSettings(c fleet.Cluster, all []extract.Setting, report *Report) []store.LayerEdit {
	in := baseInput(&c)
	in.StoredPatches = map[string]bool{}
	byScope := map[fleet.Scope][]extract.Setting{}
	for _, s := range all {
		switch {
		case s.DecidedByRecord: // endpoint and versions are already reported
		case s.SkipReason != "":
			report.Skipped = append(report.Skipped, s.Text+"\n"+s.SkipReason)
		case s.Scope == fleet.ScopeServer:
			report.Skipped = append(report.Skipped, s.Text+"\nthis is specific to one server: it is added when you adopt its node")
		default:
			byScope[s.Scope] = append(byScope[s.Scope], s)
		}
	}

	var layers []store.LayerEdit
	for _, scope := range []fleet.Scope{fleet.ScopeCluster, fleet.ScopeRole} {
		owner, role := c.ID, fleet.Role("")
		if scope == fleet.ScopeRole {
			owner, role = fleet.RoleOwnerID(c.ID, fleet.ControlPlane), fleet.ControlPlane
		}
		patches, err := validatedPatches(byScope[scope], role, &in)
		if err != nil {
			report.addSkipped(byScope[scope], err)
			continue
		}
		for _, s := range byScope[scope] {
			report.Imported = append(report.Imported, s.Text)
		}
		if len(patches) > 0 {
			layers = append(layers, store.LayerEdit{Scope: scope, OwnerID: owner, Contents: fleet.Contents{Patches: patches}})
		}
	}
	return layers
}

// validatedPatches converts settings to patches and checks that a control plane's config renders with them. If role is "" and a
// worker's config does not render, the patches are limited to control planes. It adds the patches to in, so that later calls
// build on them.
func validatedPatches(settings []extract.Setting, role fleet.Role, in *machineconfig.Input) ([]fleet.Patch, error) {
	converted, err := extract.ToPatches(settings)
	if err != nil || len(converted) == 0 {
		return nil, err
	}
	inputFor := func(nodeRole fleet.Role) machineconfig.Input {
		next := *in
		next.Role, next.Patches = nodeRole, slices.Clone(in.Patches)
		for _, p := range converted {
			if p.Role == "" || p.Role == nodeRole {
				next.Patches = append(next.Patches, machineconfig.Patch{Name: p.Name, Text: p.Text})
				next.StoredPatches[p.Name] = true // a node ran with it, so it may be older than the limits
			}
		}
		return next
	}
	next := inputFor(fleet.ControlPlane)
	if _, err := machineconfig.Render(next); err != nil {
		return nil, err
	}

	if role == "" {
		if _, err := machineconfig.Render(inputFor(fleet.Worker)); err != nil {
			for i := range converted {
				converted[i].Role = fleet.ControlPlane
			}
		}
	}
	*in = next
	return converted, nil
}

func (t *Report) addSkipped(settings []extract.Setting, reason error) {
	for _, s := range settings {
		t.Skipped = append(t.Skipped, s.Text+"\n"+reason.Error())
	}
}

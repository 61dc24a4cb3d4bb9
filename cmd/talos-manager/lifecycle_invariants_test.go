package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/talosnode"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// oracle tracks what happens to servers in the simulator, and what the user has consented to in this step.
type oracle struct {
	consents    []consent
	agreedCents map[string]int            // the monthly price of each type that the user has agreed to, with an address
	seen        map[string]bool           // purchases and deletions that had consent
	volumes     map[*world.Machine]string // the GUID of each node's EPHEMERAL partition, which every wipe changes
	resources   map[string]cloudResource  // at the last check
}

// A harm needs the user's consent.
type harm string

const (
	bought  harm = "bought"
	deleted harm = "deleted"
	wiped   harm = "wiped"
)

// consent permits one harm to one server whose name matches a pattern.
type consent struct {
	harm    harm
	pattern string
}

// serverType is the type that the user agrees to from the start.
const serverType = "cpx22"

// allow consents to harms to n servers each, until the step ends.
func (o *oracle) allow(n int, pattern string, harms ...harm) {
	for range n {
		for _, h := range harms {
			o.consents = append(o.consents, consent{h, pattern})
		}
	}
}

func (l *lifecycle) useConsent(h harm, server string) {
	i := slices.IndexFunc(l.consents, func(c consent) bool {
		matches, _ := filepath.Match(c.pattern, server)
		return matches && c.harm == h
	})
	if i < 0 {
		l.t.Fatalf("the manager %s %s without consent", h, server)
	}
	l.consents = slices.Delete(l.consents, i, i+1)
}

// checkInvariants ends a step. change has already checked that success was true, and settle that operations end.
func (l *lifecycle) checkInvariants() {
	l.revokeConsent()
	for _, c := range l.clusters {
		l.await(c.verifyReady)
		l.await(c.verifyPaths)
	}
	l.checkBilledResources()
	l.must(os.RemoveAll(filepath.Join(l.home, "export")))
	l.cli("export", "--to", "export")
	l.checkNoGeneratedPatches()
	l.checkTokenIsSecret()
	l.cli("plan", "-f", "export", "--exit-code")
}

func (l *lifecycle) checkNoPanic() {
	if text := l.manager.panicOutput(); text != "" {
		l.t.Fatalf("the manager panicked:\n%s", text)
	}
}

// checkConsent fails if the manager has bought or deleted more than the user allowed.
func (l *lifecycle) checkConsent() {
	l.checkResourceConsent()
	once := func(h harm, e hetzner.LedgerEntry) {
		if key := fmt.Sprint(h, e.ID); !l.seen[key] {
			l.seen[key] = true
			l.useConsent(h, e.Name)
		}
	}
	for _, e := range l.sim.Cloud.Ledger(l.token) {
		if e.MonthlyCents > l.agreedCents[e.Type] {
			l.t.Fatalf("the manager bought %s as a %s for %d cents a month", e.Name, e.Type, e.MonthlyCents)
		}
		once(bought, e)
		if !e.Exists() && e.DeletedBy != hetzner.Console {
			once(deleted, e)
		}
	}
}

// checkWipes fails if a node has lost its data without consent. Call it only while no operation writes to disks.
func (l *lifecycle) checkWipes() {
	for m, guid := range l.volumes {
		if ephemeralGUID(m) != guid {
			l.useConsent(wiped, m.Name)
			delete(l.volumes, m)
		}
	}
}

// revokeConsent checks the step's harms, and allows no more.
func (l *lifecycle) revokeConsent() {
	l.checkConsent()
	l.checkWipes()
	l.consents, l.volumes = nil, map[*world.Machine]string{}
	for _, n := range l.sim.Nodes() {
		if l.volumes[n.Machine] = ephemeralGUID(n.Machine); l.volumes[n.Machine] == "" {
			l.t.Fatalf("node %s has no EPHEMERAL partition", n.Machine.Name)
		}
	}
}

func ephemeralGUID(m *world.Machine) string {
	for _, d := range m.Disks {
		if table, err := world.ReadGPT(d, d.SizeBytes); err == nil && table.Find("EPHEMERAL") != nil {
			return table.Find("EPHEMERAL").GUID
		}
	}
	return ""
}

// watchFirewalls fails the test at the moment that any rule closes a node's Talos API to the manager.
func (l *lifecycle) watchFirewalls() {
	l.sim.OnRulesChanged(func(m *world.Machine) {
		isOpen := l.sim.Reach(l.managerAddress(), m, world.TCP, 50000)
		if !isOpen && m.IsOn() && ephemeralGUID(m) != "" {
			l.t.Errorf("the manager cut itself off from %s", m.Name)
		}
	})
}

func (c *clusterModel) verifyPaths() error {
	if nodes := c.nodes(); len(nodes) > 0 {
		if cut := c.sim.CutPaths(nodes[0].Machine, c.cniPort()); len(cut) > 0 {
			return fmt.Errorf("the firewall of %s blocks %v", c.name, cut)
		}
	}
	return nil
}

// hcloud returns Hetzner's own client for the simulated project.
func (l *lifecycle) hcloud() *hcloud.Client {
	return hcloud.NewClient(hcloud.WithEndpoint(l.sim.ExposedCloudURL()), hcloud.WithToken(l.token))
}

// checkBilledResources requires that all that is billed serves a node, or is listed as orphaned with its price.
func (l *lifecycle) checkBilledResources() {
	ctx, api := l.t.Context(), l.hcloud()
	orphans, err := l.manager.client.Leftovers(ctx, client.LeftoverFilter{})
	l.must(err)
	check := func(name string, isUsed bool) {
		isListed := slices.ContainsFunc(orphans.Items, func(o client.Leftover) bool { return o.Name == name && o.Net != "" })
		if !isUsed && !isListed {
			l.t.Fatalf("%s is billed and unused, but not listed as orphaned: %+v", name, orphans)
		}
	}

	nodes := l.sim.Nodes()
	servers, err := api.Server.All(ctx)
	l.must(err)
	for _, s := range servers {
		check(s.Name, slices.ContainsFunc(nodes, func(n talosnode.State) bool { return n.Machine.Number == s.ID }))
	}
	for _, o := range orphans.Items {
		exists := slices.ContainsFunc(servers, func(s *hcloud.Server) bool { return s.Name == o.Name })
		if o.Account.Name == "hcloud" && strings.HasSuffix(o.Kind, "server") && !exists {
			l.t.Fatalf("%s is listed as billed, but does not exist", o.Name)
		}
	}
	volumes, err := api.Volume.All(ctx)
	l.must(err)
	for _, v := range volumes {
		check(v.Name, v.Server != nil)
	}
	addresses, err := api.PrimaryIP.All(ctx)
	l.must(err)
	for _, a := range addresses {
		check(a.Name, a.AssigneeID != 0)
	}
	balancers, err := api.LoadBalancer.All(ctx)
	l.must(err)
	for _, b := range balancers {
		check(b.Name, len(b.Targets) > 0)
	}
}

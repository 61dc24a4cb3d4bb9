package cli

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (p *program) showFirewall(f client.Firewall) error {
	if f.State == client.FirewallOff && p.output == "table" {
		defer p.noteWrapped("to close the ports that are not needed: " + fleet.Command("cluster firewall", f.Cluster, "on").String())
	}
	return p.show(f, func(t *table) {
		t.field("firewall", f.Summary)
		t.field("update", f.Operation)
		if f.Problem != nil {
			t.sentence("problem", f.Problem.Text)
			t.sentence("hint", f.Problem.Hint)
		}
		if len(f.Services) > 0 {
			fmt.Fprintln(t.w)
			writeFirewallRules(t, f)
		} else {
			writeFirewallNodes(t, f.Nodes)
		}
	})
}

// writeFirewallRules writes what is open, and the exceptions.
func writeFirewallRules(t *table, f client.Firewall) {
	if !f.Settings.On {
		t.sentence("", "Without the firewall, every port of the nodes is open, unless patches or rules of your own close it.")
	}
	if len(f.Services) == 0 {
		return
	}
	t.row("SERVICE", "ON", "PORTS", "OPEN TO")
	for _, s := range f.Services {
		t.row(s.Name, s.On, s.Ports, s.From)
	}
	fmt.Fprintln(t.w)

	if len(f.Manager) > 0 {
		t.sentence("", "The manager connects from "+strings.Join(f.Manager, ", ")+".")
	}
	for _, note := range f.Notes {
		t.sentence("note", note)
	}
	writeFirewallNodes(t, f.Nodes)
	writeProviderFirewalls(t, f.Providers)
	writeFirewallWarnings(t, f.Warnings)
}

// writeProviderFirewalls writes each set of rules, and then each of their notes once.
func writeProviderFirewalls(t *table, providers []client.ProviderFirewall) {
	var notes []string
	for _, provider := range providers {
		notes = append(notes, provider.Notes...)
		if len(provider.Rules) == 0 {
			continue
		}
		fmt.Fprintln(t.w)
		t.sentence("", provider.Title+" ("+summarizeNames(provider.Servers)+")")
		for _, rule := range provider.Rules {
			fmt.Fprintf(t.w, "  %s\n", strings.ReplaceAll(wrapText(stripControlChars(rule), maxTextWidth-4), "\n", "\n    "))
		}
	}
	if len(providers) > 0 {
		fmt.Fprintln(t.w)
	}
	for i, note := range notes {
		if slices.Index(notes, note) == i {
			t.sentence("note", note)
		}
	}
}

func writeFirewallNodes(t *table, groups []client.FirewallNodes) {
	for _, g := range groups {
		t.sentence("note", g.Says)
	}
}

func writeFirewallWarnings(t *table, warnings []client.FirewallWarning) {
	for _, w := range warnings {
		t.sentence("warning", w.Text)
		for _, port := range w.Ports {
			fmt.Fprintf(t.w, "  to open it: --port %s\n", quoteForShell(stripControlChars(port)))
		}
	}
}

// sentence adds wrapped text after an optional label, unless the text is empty.
func (t *table) sentence(label, text string) {
	if text == "" {
		return
	}
	if label != "" {
		text = label + ": " + text
	}
	fmt.Fprintln(t.w, strings.ReplaceAll(wrapWords(stripControlChars(text), maxTextWidth-2, splitKeepingCommands), "\n", "\n  "))
}

func writeFirewallCheck(t *table, check client.FirewallCheck) {
	if len(check.Ports) > 0 {
		t.sentence("", "Ports. MEASURED is what the manager has tried. MANAGER and OTHERS are derived from the rules.")
		t.row("NODES", "SERVICE", "PORT", "MEASURED", "MANAGER", "OTHERS")
		for _, p := range check.Ports {
			t.row(p.Nodes.Label, p.Service, fmt.Sprintf("%s %d", p.Protocol, p.Port), markFault(p.Measured, p.Fault), p.Manager, p.Stranger)
		}
		fmt.Fprintln(t.w)
	}
	if len(check.Paths) > 0 {
		t.sentence("", "Paths between nodes. MTU, for nodes/pods, is derived. LARGE is what was measured with packets of that size.")
		t.row("VIA", "REACH", "MTU", "LARGE", "FROM -> TO")
		for _, p := range check.Paths {
			t.row(p.Via, markFault(p.Reach+", "+p.ReachBasis, p.Fault), formatMTU(p.MTU)+"/"+formatMTU(p.PodMTU), p.Large, p.From.Label+" -> "+p.To.Label)
		}
		fmt.Fprintln(t.w)
	}

	for _, note := range check.Notes {
		t.sentence("note", note)
	}
	for _, fault := range check.Faults {
		t.sentence("fault (!)", fault.Text)
		t.sentence("hint", fault.Hint)
	}
	if len(check.Faults) == 0 {
		t.sentence("", "No fault was found.")
	}
}

func markFault(text string, isFault bool) string {
	if isFault {
		return text + " !"
	}
	return text
}

func formatMTU(mtu int) string {
	if mtu == 0 {
		return "?"
	}
	return strconv.Itoa(mtu)
}

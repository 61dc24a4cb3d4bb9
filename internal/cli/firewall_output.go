package cli

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (p *program) showFirewall(f client.Firewall) error {
	if f.State == client.FirewallOff && p.Output == "table" {
		defer p.NoteWrapped("to close unneeded ports: " + fleet.Command("cluster firewall", f.Cluster, "on").String())
	}
	return p.show(f, func(t *term.Table) {
		t.Field("firewall", f.Summary)
		t.Field("update", f.Operation)
		if f.Problem != nil {
			writeSentence(t, "problem", f.Problem.Text)
			writeSentence(t, "hint", f.Problem.Hint)
		}
		if len(f.Services) > 0 {
			fmt.Fprintln(t)
			writeFirewallRules(t, f)
		} else {
			writeFirewallNodes(t, f.Nodes)
		}
	})
}

// writeFirewallRules writes what is open, and the exceptions.
func writeFirewallRules(t *term.Table, f client.Firewall) {
	if !f.Settings.On {
		writeSentence(t, "", "Without the firewall, all node ports are open unless your own patches or rules close them.")
	}
	if len(f.Services) == 0 {
		return
	}
	t.Row("SERVICE", "ON", "PORTS", "OPEN TO")
	for _, s := range f.Services {
		t.Row(s.Name, s.On, s.Ports, s.From)
	}
	fmt.Fprintln(t)

	if len(f.Manager) > 0 {
		writeSentence(t, "", "The manager connects from "+strings.Join(f.Manager, ", ")+".")
	}
	for _, note := range f.Notes {
		writeSentence(t, "note", note)
	}
	writeFirewallNodes(t, f.Nodes)
	writeProviderFirewalls(t, f.Providers)
	writeFirewallWarnings(t, f.Warnings)
}

// writeProviderFirewalls writes each set of rules, and then each of their notes once.
func writeProviderFirewalls(t *term.Table, providers []client.ProviderFirewall) {
	var notes []string
	for _, provider := range providers {
		notes = append(notes, provider.Notes...)
		if len(provider.Rules) == 0 {
			continue
		}
		fmt.Fprintln(t)
		writeSentence(t, "", provider.Title+" ("+term.SummarizeNames(provider.Servers)+")")
		for _, rule := range provider.Rules {
			fmt.Fprintf(t, "  %s\n", strings.ReplaceAll(term.WrapText(term.StripControlChars(rule), term.MaxTextWidth-4), "\n", "\n    "))
		}
	}
	if len(providers) > 0 {
		fmt.Fprintln(t)
	}
	for i, note := range notes {
		if slices.Index(notes, note) == i {
			writeSentence(t, "note", note)
		}
	}
}

func writeFirewallNodes(t *term.Table, groups []client.FirewallNodes) {
	for _, g := range groups {
		writeSentence(t, "note", g.Says)
	}
}

func writeFirewallWarnings(t *term.Table, warnings []client.FirewallWarning) {
	for _, w := range warnings {
		writeSentence(t, "warning", w.Text)
		for _, port := range w.Ports {
			fmt.Fprintf(t, "  to open it: --port %s\n", term.QuoteForShell(term.StripControlChars(port)))
		}
	}
}

// writeSentence adds wrapped text after an optional label, unless the text is empty.
func writeSentence(t *term.Table, label, text string) {
	if text == "" {
		return
	}
	if label != "" {
		text = label + ": " + text
	}
	fmt.Fprintln(t, strings.ReplaceAll(term.WrapWords(term.StripControlChars(text), term.MaxTextWidth-2, term.SplitKeepingCommands), "\n", "\n  "))
}

func writeFirewallCheck(t *term.Table, check client.FirewallCheck) {
	if len(check.Ports) > 0 {
		writeSentence(t, "", "Ports. MEASURED is the manager's test result. MANAGER and OTHERS are derived from the rules.")
		t.Row("NODES", "SERVICE", "PORT", "MEASURED", "MANAGER", "OTHERS")
		for _, p := range check.Ports {
			t.Row(p.Nodes.Label, p.Service, fmt.Sprintf("%s %d", p.Protocol, p.Port), markFault(p.Measured, p.Fault), p.Manager, p.Stranger)
		}
		fmt.Fprintln(t)
	}
	if len(check.Paths) > 0 {
		writeSentence(t, "", "Paths between nodes. MTU (nodes/pods) is derived. LARGE is the test result for packets of that size.")
		t.Row("VIA", "REACH", "MTU", "LARGE", "FROM -> TO")
		for _, p := range check.Paths {
			t.Row(p.Via, markFault(p.Reach+", "+p.ReachBasis, p.Fault), formatMTU(p.MTU)+"/"+formatMTU(p.PodMTU), p.Large, p.From.Label+" -> "+p.To.Label)
		}
		fmt.Fprintln(t)
	}

	for _, note := range check.Notes {
		writeSentence(t, "note", note)
	}
	for _, fault := range check.Faults {
		writeSentence(t, "problem (!)", fault.Text)
		writeSentence(t, "hint", fault.Hint)
	}
	if len(check.Faults) == 0 {
		writeSentence(t, "", "No problems found.")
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

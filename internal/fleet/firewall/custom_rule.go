package firewall

import (
	"cmp"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// CustomRule is an entry of FirewallSettings.Ports, split into the fields of a form.
type CustomRule struct{ Name, Protocol, Ports, Sources, Nodes string }

// SplitCustomRule returns the fields of a rule. An invalid rule is kept in Ports, so that the user can correct it.
func SplitCustomRule(line string) CustomRule {
	p, err := parseOwnPort(line)
	if err != nil {
		return CustomRule{Ports: line}
	}
	_, ports, _ := strings.Cut(Service{Protocol: fleet.Protocol(p.protocol), Ports: p.ports}.PortsText(), " ")
	return CustomRule{p.name, p.protocol, ports, strings.Join(p.from, ", "), p.on}
}

// Line is the inverse of SplitCustomRule. It checks the free-text fields one by one, so that none can set another.
func (r CustomRule) Line() (_ string, err error) {
	p := ownPort{name: strings.ToLower(strings.TrimSpace(r.Name)), protocol: r.Protocol, on: r.Nodes}
	if len(splitList(r.Ports)) == 0 {
		return "", fleet.Errorf(fleet.Invalid, "the rule has no ports").WithHint("enter them, as in 80,443,30000-32767")
	}
	if p.ports, err = parsePortRanges(cmp.Or(p.name, "list"), r.Ports); err != nil {
		return "", err
	}
	p.name = cmp.Or(p.name, PortName(r.Protocol+" "+r.Ports))
	if err := fleet.CheckName("port", p.name); err != nil {
		return "", err
	}
	p.from, err = normalizeNetworks("port "+p.name, []string{r.Sources}, WordEverywhere, WordCluster)
	return p.String(), err
}

package page

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// OperationTitle returns an operation's kind with the name of its server, or else of its cluster.
func OperationTitle(kind, server, cluster string) string {
	v, target := verb.ByKind(kind), cmp.Or(server, cluster)
	switch {
	case target != "" && !v.HandWritten:
		return v.Heading(target)
	case server != "":
		return v.Title + " on " + server
	case cluster != "":
		return v.Title + " of " + cluster
	}
	return v.Title
}

// LoadOperationTitle is like OperationTitle, but also names the version of an upgrade, and tells switching on from switching off.
func (s *Site) LoadOperationTitle(ctx context.Context, id, kind, server, cluster string) (string, error) {
	v, title := verb.ByKind(kind), OperationTitle(kind, server, cluster)
	if !v.IsPower() && !v.Upgrades {
		return title, nil
	}
	input, err := s.Store.OperationInput(ctx, id)
	if err != nil {
		return "", err
	}
	var options struct {
		State string `json:"state"`
		Talos string `json:"talos"`
		To    string `json:"to"`
	}
	_ = json.Unmarshal(input, &options) // without options, the plain title is right

	if options.State == "on" || options.State == "off" {
		return "Power " + options.State + " " + server, nil
	}
	if version := options.Talos + options.To; strings.HasPrefix(version, "v") {
		return title + " to " + version, nil
	}
	return title, nil
}

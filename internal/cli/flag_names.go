package cli

import (
	"cmp"
	"errors"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// formerFlags keeps released flags working. An entry applies to the commands below its prefix that have the current
// flag, and no flag with the former name. The first match counts.
var formerFlags = []struct{ prefix, former, current string }{
	{"", "agree-remove", "allow-delete"},
	{"", "alike", "similar"},
	{"", "alone", "break-glass"},
	{"", "at-once", "max-unavailable"},
	{"", "config-form", "config-version"},
	{"", "directory", "dir"},
	{"cluster workers", "end", "keep-servers"},
	{"", "ending", "expiring"},
	{"cluster talosconfig", "for", "user"},
	{"", "kubernetes", "kubernetes-cidr"},
	{"", "kubernetes", "kubernetes-version"},
	{"", "last", "tail"},
	{"", "lasts", "expires"},
	{"", "manager", "manager-cidr"},
	{"", "modernise", "migrate"},
	{"", "most", "limit"},
	{"", "node", "nodes"},
	{"cluster policy", "nodes", "max-nodes"},
	{"", "off", "disabled"},
	{"", "person", "user"},
	{"", "place", "position"},
	{"server install", "plan", "estimate"},
	{"", "plan", "dry-run"},
	{"", "program", "binary"},
	{"", "replace-after", "auto-repair-after"},
	{"pool", "replicas", "count"}, // as in kubectl scale
	{"cluster kubeconfig", "rights", "role"},
	{"", "second-factor", "2fa"},
	{"", "secrets", "allow-secrets"},
	{"", "secrets", "show-secrets"},
	{"log", "tail", "limit"},
	{"", "talos", "talos-cidr"},
	{"", "talos", "talos-version"},
	{"", "to", "dir"},
	{"cluster upgrade-k8s", "to", "kubernetes-version"},
	{"server upgrade", "to", "talos-version"},
	{"", "way", "source"},
	{"", "why", "reason"},
	{"", "within", "timeout"},
}

// normalizeFlags makes a command accept the former names of its flags, and days and weeks in durations.
func normalizeFlags(cmd *cobra.Command) {
	flags, path, current := cmd.Flags(), commandName(cmd), map[string]string{}
	for _, f := range formerFlags {
		isUnused := flags.Lookup(f.former) == nil && current[f.former] == ""
		if isUnused && flags.Lookup(f.current) != nil && strings.HasPrefix(path, f.prefix) {
			current[f.former] = f.current
		}
	}
	flags.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(cmp.Or(current[name], name))
	})
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() == "duration" {
			f.Value = durationValue{f.Value}
		}
	})
}

type durationValue struct{ pflag.Value }

func (v durationValue) Set(text string) error {
	d, err := fleet.ParseSpan(text)
	if err != nil {
		return errors.New("use a duration such as 30s, 15m, 1h30m or 2d")
	}
	return v.Value.Set(d.String())
}

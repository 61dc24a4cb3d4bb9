package servers

import (
	"cmp"
	"encoding/json"
	"net/url"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

func formatJSONBody(fields map[string]any) string {
	var out strings.Builder
	enc := json.NewEncoder(&out)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(fields) // cannot fail for plain values
	return strings.TrimSpace(out.String())
}

// formatServerCall formats an example REST call on a server.
func formatServerCall(method, path string, s fleet.Server, fields map[string]any) string {
	call := method + " /api/v1/servers/" + url.PathEscape(s.ID) + path
	if fields == nil {
		return call
	}
	return call + " " + formatJSONBody(fields)
}

// serverCommands returns the CLI and REST equivalents of the overview tab.
func serverCommands(d serverData) []page.Command {
	s, name := d.Server, page.ShellQuote(d.Server.Name)
	all := []page.Command{{Label: "Show its details", CLI: "server show " + name, API: formatServerCall("GET", "", s, nil)}, assignCommand(d)}
	if s.Assignment.Assigned() {
		all = append(all,
			page.Command{Label: "Show what an install would do", CLI: "server install " + name + " --dry-run", API: formatServerCall("POST", "/install/preview", s, map[string]any{})},
			page.Command{Label: "Install Talos on it", CLI: "server install " + name + " --wait", API: formatServerCall("POST", "/install", s, map[string]any{})},
			page.Command{Label: "Take it out of its cluster", CLI: "server assign " + name + " --cluster ''", API: formatServerCall("PATCH", "/assignment", s, map[string]any{"cluster": ""})},
		)
	}

	all = append(all,
		page.Command{Label: "Boot the rescue system", CLI: "server rescue " + name + " --wait", API: formatServerCall("POST", "/rescue", s, nil)},
		page.Command{Label: "Rename it", CLI: "server rename " + name + " NAME", API: formatServerCall("PATCH", "", s, map[string]any{"name": "NAME"})},
	)
	if len(d.VSwitches) > 1 {
		to := d.VSwitches[1].Value
		all = append(all, page.Command{Label: "Move it to vSwitch " + d.VSwitches[1].Name, CLI: "server vswitch " + name + " " + to, API: formatServerCall("PATCH", "", s, map[string]any{"vSwitch": to})})
	}

	if canRecoverUUID(s) {
		uuid := cmp.Or(s.LastNodeUUID, "UUID")
		all = append(all, page.Command{Label: "Give Talos its UUID back", CLI: "server recover-uuid " + name + " --uuid " + uuid, API: formatServerCall("POST", "/recover-uuid", s, map[string]any{"uuid": uuid})})
	}
	if !d.Server.IsNode() {
		uuid := cmp.Or(s.UUIDOverride, "UUID")
		all = append(all, page.Command{Label: "Set the UUID that the next install gives to Talos", CLI: "server override-uuid " + name + " " + uuid, API: formatServerCall("PATCH", "", s, map[string]any{"uuidOverride": uuid})})
	}
	return append(append(all, records.VerbCommands(verb.AvailableFor(s), s.ID, s.Name)...), recordCommands(s)...)
}

func recordCommands(s fleet.Server) (all []page.Command) {
	name := page.ShellQuote(s.Name)
	if s.Provider == fleet.Manual {
		all = append(all,
			page.Command{Label: "Check what answers at its address", CLI: "server probe " + name, API: formatServerCall("POST", "/probe", s, nil)},
			page.Command{Label: "Change its address", CLI: "server move " + name + " --address " + page.ShellQuote(s.ProviderID), API: formatServerCall("PATCH", "", s, map[string]any{"address": s.ProviderID})},
		)
	}
	if canRemove(s) {
		all = append(all, page.Command{Label: "Forget it", CLI: "server remove " + name, API: formatServerCall("DELETE", "", s, nil)})
	}
	return all
}

// assignCommand returns the command that reproduces the server's assignment, with suggestions for unset values.
func assignCommand(d serverData) page.Command {
	a := d.Server.Assignment
	words, fields := "server assign "+page.ShellQuote(d.Server.Name), map[string]any{}
	add := func(flag, name, value string) {
		if value != "" {
			words += " --" + flag + " " + page.ShellQuote(value)
			fields[name] = value
		}
	}
	add("cluster", "cluster", cmp.Or(d.Row.Cluster, firstOptionName(d.Clusters), "CLUSTER"))
	add("role", "role", string(assignedOrGuessedRole(d.Server)))
	add("hostname", "hostname", a.Hostname)
	add("private-ip", "privateIP", a.PrivateIP)
	add("config", "config", d.Config)
	add("schematic", "schematic", page.OptionNames(d.Schematics[1:])[a.SchematicID])
	add("disk", "installDisk", a.InstallDisk)
	add("disk-policy", "diskPolicy", string(a.DiskPolicy))
	add("ephemeral-disk", "ephemeralDisk", a.EphemeralDisk)
	return page.Command{Label: "Assign it", CLI: words, API: formatServerCall("PATCH", "/assignment", d.Server, fields)}
}

func firstOptionName(all []page.Option) string {
	if len(all) == 0 {
		return ""
	}
	return all[0].Name
}

// configCommands returns the CLI and REST equivalents of the machine config tab.
func configCommands(s fleet.Server) []page.Command {
	name, layer, layerPath := page.ShellQuote(s.Name), page.ShellQuote("server/"+s.Name), "/api/v1/layers/server/"+url.PathEscape(s.ID)
	all := []page.Command{
		{Label: "Show its own patches and variables", CLI: "layer show " + layer, API: "GET " + layerPath},
		{Label: "Show who wrote each line of its own patches", CLI: "layer blame " + layer, API: "GET " + layerPath + "/blame"},
		{Label: "Change its own patch", CLI: "patch update " + layer + " own @FILE", API: "PATCH " + layerPath + "/patches/own " + formatJSONBody(map[string]any{"text": "…"})},
		{Label: "Set a variable of its own", CLI: "variable set " + layer + " NAME VALUE", API: "PUT " + layerPath + "/variables/NAME " + formatJSONBody(map[string]any{"value": "VALUE"})},
	}
	if !s.Assignment.Assigned() {
		return all
	}
	return append([]page.Command{
		{Label: "Show its machine config", CLI: "machine-config show " + name, API: formatServerCall("GET", "/machine-config", s, nil)},
		{Label: "Show which patch set each line", CLI: "machine-config explain " + name, API: formatServerCall("GET", "/machine-config/explain", s, nil)},
		{Label: "Compare with what the node runs", CLI: "plan " + name + " --running", API: "POST /api/v1/plan " + formatJSONBody(map[string]any{"servers": []string{s.ID}, "running": true})},
		{Label: "Take what the node runs into its settings", CLI: "server accept " + name + " --dry-run", API: formatServerCall("POST", "/accept/preview", s, map[string]any{})},
		{Label: "Compare with another server", CLI: "machine-config diff " + name + " OTHER", API: formatServerCall("GET", "/machine-config/diff?with=OTHER", s, nil)},
	}, all...)
}

func historyCommands(s fleet.Server) []page.Command {
	return []page.Command{{Label: "List its operations", CLI: "operation list --server " + page.ShellQuote(s.Name), API: "GET /api/v1/operations?server=" + url.QueryEscape(s.ID)}}
}

func eventCommands(s fleet.Server) []page.Command {
	return []page.Command{{Label: "List its events", CLI: "event list --subject server --target " + page.ShellQuote(s.Name), API: "GET /api/v1/events?subject=server&target=" + url.QueryEscape(s.ID)}}
}

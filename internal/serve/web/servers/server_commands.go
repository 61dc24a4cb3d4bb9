package servers

import (
	"encoding/json"
	"net/url"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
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

// serverCommand returns the equivalents of a page: the command "server SUBCOMMAND NAME ARGS", and a REST call.
func serverCommand(label string, s fleet.Server, subcommand, args, call string) page.Command {
	return page.Command{Label: label, CLI: strings.TrimSpace("server " + subcommand + " " + page.ShellQuote(s.Ref()) + " " + args), API: call}
}

func showCommand(s fleet.Server) page.Command {
	return serverCommand("Show its details", s, "show", "", formatServerCall("GET", "", s, nil))
}

// configCommands returns the CLI and REST equivalents of the machine config tab.
func configCommands(s fleet.Server) []page.Command {
	name, layer, layerPath := page.ShellQuote(s.Ref()), page.ShellQuote("server/"+s.Ref()), "/api/v1/layers/server/"+url.PathEscape(s.ID)
	all := []page.Command{
		{Label: "Show its patches and variables", CLI: "layer show " + layer, API: "GET " + layerPath},
		{Label: "Show who wrote each line of its patches", CLI: "layer blame " + layer, API: "GET " + layerPath + "/blame"},
		{Label: "Update its server patch", CLI: "patch update " + layer + " own @FILE", API: "PATCH " + layerPath + "/patches/own " + formatJSONBody(map[string]any{"text": "…"})},
		{Label: "Set a server variable", CLI: "variable set " + layer + " NAME VALUE", API: "PUT " + layerPath + "/variables/NAME " + formatJSONBody(map[string]any{"value": "VALUE"})},
	}
	if !s.Assignment.Assigned() {
		return all
	}
	return append([]page.Command{
		{Label: "Show its machine config", CLI: "machine-config show " + name, API: formatServerCall("GET", "/machine-config", s, nil)},
		{Label: "Show which patch set each line", CLI: "machine-config explain " + name, API: formatServerCall("GET", "/machine-config/explain", s, nil)},
		{Label: "Compare with the running config", CLI: "plan " + name + " --running", API: "POST /api/v1/plan " + formatJSONBody(map[string]any{"servers": []string{s.ID}, "running": true})},
		{Label: "Accept the running config", CLI: "server accept " + name + " --dry-run", API: formatServerCall("POST", "/accept/preview", s, map[string]any{})},
		{Label: "Compare with another server", CLI: "machine-config diff " + name + " OTHER", API: formatServerCall("GET", "/machine-config/diff?with=OTHER", s, nil)},
	}, all...)
}

func historyCommands(s fleet.Server) []page.Command {
	return []page.Command{{Label: "List its operations", CLI: "operation list --server " + page.ShellQuote(s.Ref()), API: "GET /api/v1/operations?server=" + url.QueryEscape(s.ID)}}
}

func eventCommands(s fleet.Server) []page.Command {
	return []page.Command{{Label: "List its events", CLI: "event list --subject server --target " + page.ShellQuote(s.Ref()), API: "GET /api/v1/events?subject=server&target=" + url.QueryEscape(s.ID)}}
}

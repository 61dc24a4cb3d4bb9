package home

import (
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// task is something to do with a server, which begins at a page.
type task struct {
	Verbs []string // words that it is asked for by
	Title string   // before the server's name
	Path  string   // of its page
	Form  string   // on the server's page, where it has none of its own
}

func allTasks() []task {
	all := []task{
		{Verbs: []string{"install", "talos"}, Title: "Install Talos on ", Path: "/install"},
		{Verbs: []string{"rescue", "boot"}, Title: "Boot the rescue system of ", Path: "/rescue"},
	}
	for _, v := range verb.GeneratedFor(verb.Server) {
		all = append(all, task{Verbs: []string{v.Name()}, Title: v.Title + " ", Form: v.Name()})
	}
	return all
}

// verbsOf takes a verb, or its beginning, from the front of words: what it may stand for, and the words after it.
// Words without one are all about the object.
func verbsOf(words string) (tasks []task, object string) {
	all := strings.Fields(words)
	if len(all) < 2 || len(all[0]) < 3 {
		return nil, words
	}
	first := strings.ToLower(all[0])
	for _, d := range allTasks() {
		if slices.ContainsFunc(d.Verbs, func(v string) bool { return strings.HasPrefix(v, first) }) {
			tasks = append(tasks, d)
		}
	}
	if len(tasks) == 0 {
		return nil, words
	}
	all = all[1:]
	for len(all) > 1 && slices.Contains([]string{"talos", "on", "of"}, strings.ToLower(all[0])) {
		all = all[1:]
	}
	return tasks, strings.Join(all, " ")
}

func serverTasks(tasks []task, servers []fleet.Server) []hit {
	var out []hit
	for _, d := range tasks {
		for _, v := range servers {
			href := d.Path + "?" + url.Values{"server": {v.ID}}.Encode()
			if d.Form != "" {
				href = "/servers/" + v.ID + "#at-" + d.Form
			}
			out = append(out, hit{Icon: "do", Title: d.Title + v.Name, Detail: v.Address(), Href: href})
		}
	}
	return out
}

// pageHits are the pages that have no name of a record.
func pageHits() []hit {
	var out []hit
	for _, s := range page.Sections() {
		out = append(out, hit{Icon: s.Icon, Title: s.Name, Href: s.Href})
	}
	for _, h := range []hit{
		{Icon: "server", Title: "Free servers", Detail: "Without a cluster", Href: "/servers?cluster=none"},
		{Icon: "server", Title: "Servers whose install stopped", Detail: "Broken", Href: "/servers?state=broken"},
		{Icon: "server", Title: "Servers that are not Ready", Detail: "Unhealthy", Href: "/servers?state=unhealthy"},
		{Icon: "attention", Title: "Questions", Detail: "Operations that ask a person", Href: "/operations?state=asking"},
		{Icon: "operation", Title: "Failed operations", Href: "/operations?state=failed"},
		{Icon: "config", Title: "Configs", Detail: "Patches and variables of clusters, roles and servers", Href: "/configs"},
		{Icon: "config", Title: "Recipes", Detail: "Patches for common needs, by a form", Href: "/recipes"},
		{Icon: "schematic", Title: "Schematics", Detail: "System extensions and kernel arguments", Href: "/schematics"},
		{Icon: "cluster", Title: "Rules", Detail: "Labels and taints of nodes", Href: "/rules"},
		{Icon: "config", Title: "Update old patches", Detail: "Rewrite them for a newer Talos version", Href: "/modernise"},
		{Icon: "account", Title: "Accounts", Detail: "At Hetzner: credentials, budgets", Href: "/accounts"},
		{Icon: "event", Title: "Logs", Detail: "Of services and kernels, of all nodes", Href: "/logs"},
		{Icon: "event", Title: "Notifiers", Detail: "Who is told what needs a person", Href: "/notifiers"},
		{Icon: "event", Title: "Images", Detail: "Of containers, that nodes get from here", Href: "/mirror"},
		{Icon: "event", Title: "Events", Detail: "The audit log: who did what", Href: "/events"},
	} {
		if i := slices.IndexFunc(out, func(o hit) bool { return o.Href == h.Href }); i >= 0 {
			out[i] = h
			continue
		}
		out = append(out, h)
	}

	return out
}

// taskHits are what can be done without choosing a record.
func taskHits() []hit {
	return []hit{
		{Icon: "do", Title: "Sync all accounts", Detail: "Read the servers of all accounts now", Post: "/servers/sync"},
		{Icon: "do", Title: "Install Talos on servers", Href: "/install"},
		{Icon: "do", Title: "Boot the rescue system of servers", Href: "/rescue"},
		{Icon: "do", Title: "Create a cluster", Href: "/clusters#new-cluster"},
		{Icon: "do", Title: "Create a config", Href: "/configs#new-config"},
		{Icon: "do", Title: "Create a schematic", Href: "/schematics/new"},
		{Icon: "do", Title: "Create an API token", Href: "/settings"},
		{Icon: "do", Title: "Add an account", Href: "/accounts#new-account"},
		{Icon: "do", Title: "Create a rule", Href: "/rules#new-rule"},
		{Icon: "do", Title: "Dark colours", Post: "/theme", Key: "theme", Value: "dark"},
		{Icon: "do", Title: "Light colours", Post: "/theme", Key: "theme", Value: "light"},
		{Icon: "do", Title: "Colours as the system has them", Post: "/theme", Key: "theme", Value: "system"},
		{Icon: "do", Title: "Log out", Post: "/logout"},
	}
}

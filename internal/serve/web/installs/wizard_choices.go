package installs

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// planChoices is what a person has chosen on the plan's page. It is kept in the page's address.
type planChoices struct {
	Refs    []string // the servers, in install order
	Options install.Options
	Disks   map[string]string // the key of the chosen disk, by field name
	DryRun  string            // id of the server whose commands are shown, or ""
	Started []string          // installs that started while others were refused
}

const diskFieldPrefix = "disk-"

func parsePlanChoices(r *http.Request) planChoices {
	q := page.RequestValues(r)
	c := planChoices{Refs: page.SelectedServers(r), Disks: map[string]string{}, DryRun: q.Get("dry"), Started: q["started"]}
	c.Options = install.Options{
		DiskPolicy: fleet.DiskPolicy(q.Get("policy")), Delivery: fleet.Delivery(q.Get("delivery")), Boot: fleet.BootMethod(q.Get("boot")),
		ImageSHA256: strings.TrimSpace(q.Get("sha256")),
		ViaManager:  q.Get("viaManager") == "true", StaticNetwork: q.Get("staticNetwork") == "true", OverrideUUID: q.Get("overrideUUID") == "true",
	}
	for name := range q {
		if strings.HasPrefix(name, diskFieldPrefix) {
			c.Disks[name] = q.Get(name)
		}
	}
	return c
}

// optionValue is an install option with its names in the form, on the command line and in the API.
type optionValue struct{ field, flag, apiField, value string }

// setOptions returns the options that are not empty.
func (c planChoices) setOptions() []optionValue {
	o := c.Options
	return slices.DeleteFunc([]optionValue{
		{"policy", "--disk-policy", "diskPolicy", string(o.DiskPolicy)},
		{"delivery", "--delivery", "delivery", string(o.Delivery)},
		{"boot", "--boot", "boot", string(o.Boot)},
		{"sha256", "--image-sha256", "imageSHA256", o.ImageSHA256},
		{"viaManager", "--via-manager", "viaManager", page.TrueOrEmpty(o.ViaManager)},
		{"staticNetwork", "--static-network", "staticNetwork", page.TrueOrEmpty(o.StaticNetwork)},
		{"overrideUUID", "--override-uuid", "overrideUUID", page.TrueOrEmpty(o.OverrideUUID)},
	}, func(v optionValue) bool { return v.value == "" })
}

// optionQuery returns all choices but the servers.
func (c planChoices) optionQuery() url.Values {
	q := url.Values{"started": c.Started}
	for _, o := range c.setOptions() {
		q.Set(o.field, o.value)
	}
	for name, key := range c.Disks {
		q.Set(name, key)
	}
	if c.DryRun != "" {
		q.Set("dry", c.DryRun)
	}
	return q
}

func (c planChoices) url() string {
	q := c.optionQuery()
	q["server"] = c.Refs
	return page.WithQuery(planPath, q)
}

// hasUnusualOptions reports whether any field under "More" differs from its default.
func (c planChoices) hasUnusualOptions() bool {
	return c.Options != install.Options{DiskPolicy: fleet.CleanOnly} || c.DryRun != ""
}

// commands returns the shell and API equivalents of the plan of these servers.
func (c planChoices) commands(servers []fleet.Server) []page.Command {
	if len(servers) == 0 {
		return nil
	}
	names, flags := serverRefs(servers), ""
	var fields []string
	for _, o := range c.setOptions() {
		if o.value == "true" {
			flags, fields = flags+" "+o.flag, append(fields, `"`+o.apiField+`": true`)
		} else {
			flags, fields = flags+" "+o.flag+" "+o.value, append(fields, `"`+o.apiField+`": "`+o.value+`"`)
		}
	}

	body := func(first ...string) string { return " {" + strings.Join(append(first, fields...), ", ") + "}" }
	command, first := "server install "+strings.Join(names, " ")+flags, "POST /api/v1/servers/"+servers[0].ID
	return []page.Command{
		{Label: "Inspect the disks", CLI: "server rescue " + strings.Join(names, " "), API: first + "/rescue"},
		{Label: "Show the plan", CLI: command + " --estimate", API: "POST /api/v1/servers/install-plan" + body(`"servers": ["`+strings.Join(names, `", "`)+`"]`)},
		{Label: "Show the dry run", CLI: command + " --dry-run", API: first + "/install/preview" + body()},
		{Label: "Install Talos", CLI: command, API: first + "/install" + body()},
	}
}

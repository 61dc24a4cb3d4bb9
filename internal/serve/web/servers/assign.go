package servers

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// otherDisk is the form value for an install disk that is not listed.
const otherDisk = "other"

// assignForm holds the values and options of the assignment form.
type assignForm struct {
	actionTarget
	Patch                         string // the server's own patch, redacted
	Clusters, Configs, Schematics []page.Option
	Files                         page.FileParts
}

func (s *Site) loadAssignPage(r *http.Request) (page.View, error) {
	f, err := s.loadAssignForm(r)
	if err != nil {
		return page.View{}, err
	}
	d := actionData{
		Name: "assign", Title: "Assign " + f.Name + " to a cluster", Button: "Save assignment",
		Summary: "Only its record changes. The server is not modified until you install Talos.",
		Fields:  assignFields(f), More: moreAssignFields(f),
		Steps:    []string{"Its machine config is rendered and validated. If it is invalid, nothing is saved.", "The next install uses this assignment."},
		Refusals: []string{"The install disk must exist, and a disk rule must match exactly one disk."},
		Command:  f.command(),
		FileNote: f.Files.Note(f.ID, ""),
	}
	if f.Assignment.Assigned() {
		d.Title = "Edit the assignment of " + f.Name
	}
	switch {
	case f.IsNode():
		d.Summary = "Only its record changes. A new schematic takes effect on upgrade, and a config or patch when you apply the machine config."
		d.Fields = configAndSchematicFields(f)
		d.Steps[1] = "You then upgrade or apply from the server’s page."
		d.Refusals = []string{"Changing a node’s cluster, role, name or disks requires a reinstall.", "A control plane keeps its private address. A worker can get its first, or one that it already has."}
	case len(f.Clusters) == 0:
		d.Problem = "There is no cluster yet. Install Talos to create the first one."
	}
	return d.view(f.actionTarget), nil
}

func (s *Site) loadAssignForm(r *http.Request) (f assignForm, err error) {
	ctx, inherited := r.Context(), page.Option{Value: "", Name: "Cluster default"}
	if f.actionTarget, err = s.loadActionTarget(r); err != nil {
		return f, err
	}
	f.Facts = f.CurrentFacts()
	if f.Clusters, err = s.ClusterOptions(ctx); err != nil {
		return f, err
	}
	if f.Configs, err = s.ConfigOptions(ctx, inherited); err != nil {
		return f, err
	}
	if f.Schematics, err = s.SchematicOptions(ctx, inherited); err != nil {
		return f, err
	}
	if f.Files, err = s.Store.FileParts(ctx, f.ID); err != nil {
		return f, err
	}

	own, err := s.Store.Layer(ctx, fleet.ScopeServer, f.ID)
	if err != nil {
		return f, err
	}
	if _, err := s.Manager.RedactContents(ctx, &own.Contents); err != nil {
		return f, err
	}
	f.Patch = own.PatchText(fleet.PatchOwn)
	return f, nil
}

// clusterID returns the cluster that the form preselects. The page's address may give it by name or id.
func (f assignForm) clusterID() string {
	ref := f.prefill("cluster", f.Assignment.ClusterID)
	if i := slices.IndexFunc(f.Clusters, func(o page.Option) bool { return o.Name == ref }); i >= 0 {
		return f.Clusters[i].Value
	}
	return ref
}

func (f assignForm) role() string {
	return f.prefill("role", string(cmp.Or(f.Assignment.Role, fleet.GuessRole(f.Name))))
}

// selectedDisk returns the install disk that the form preselects.
func (f assignForm) selectedDisk(ctx context.Context) string {
	current := f.Assignment.InstallDisk
	switch {
	case strings.HasPrefix(current, fleet.DiskRulePrefix):
		current = records.DiskByRule
	case current != "" && !slices.ContainsFunc(f.Facts.Disks, func(d fleet.Disk) bool { return d.ID() == current }):
		current = otherDisk
	}
	return page.FieldValue(ctx, "assign", "installDisk", current)
}

// diskRule returns the rule that chooses the install disk, or "".
func (f assignForm) diskRule() string {
	if rule, ok := strings.CutPrefix(f.Assignment.InstallDisk, fleet.DiskRulePrefix); ok {
		return rule
	}
	return ""
}

// ephemeralOptions returns the known disks and arrays that can hold the EPHEMERAL volume.
func ephemeralOptions(s fleet.Server) []page.Option {
	all := []page.Option{{Value: "", Name: "On the install disk"}}
	for _, d := range s.Facts.Disks {
		if d.WWID != "" {
			all = append(all, page.Option{Value: "wwid:" + d.WWID, Name: fmt.Sprintf("%s, %s, %s (%s)", d.Name, fleet.FormatBytes(d.SizeBytes), d.Model, d.WWID)})
		}
	}
	for _, a := range s.Facts.Arrays {
		if a.Kind == "md" && a.ID != "" {
			all = append(all, page.Option{Value: "uuid:" + a.ID, Name: strings.TrimSpace("Array "+a.Name+" "+a.Level) + " (" + a.ID + ")"})
		}
	}
	current := s.Assignment.EphemeralDisk
	if !slices.ContainsFunc(all, func(o page.Option) bool { return o.Value == current }) {
		all = append(all, page.Option{Value: current, Name: "Current: " + current})
	}
	return all
}

// serverDiskPolicyOptions returns the disk policies, preceded by the option to inherit the cluster's.
func serverDiskPolicyOptions() []page.Option {
	return append([]page.Option{{Value: "", Name: "Cluster default"}}, records.DiskPolicyOptions()...)
}

// command returns the command that reproduces the server's assignment, with placeholders for unset values.
func (f assignForm) command() page.Command {
	var flags []string
	a, fields := f.Assignment, map[string]any{}
	add := func(flag, name, value string) {
		if value != "" {
			flags = append(flags, "--"+flag, page.ShellQuote(value))
			fields[name] = value
		}
	}
	add("cluster", "cluster", cmp.Or(f.Cluster, "CLUSTER"))
	add("role", "role", f.role())
	add("hostname", "hostname", a.Hostname)
	add("private-ip", "privateIP", a.PrivateIP)
	add("config", "config", page.OptionNames(f.Configs[1:])[a.ConfigID])
	add("schematic", "schematic", page.OptionNames(f.Schematics[1:])[a.SchematicID])
	add("disk", "installDisk", a.InstallDisk)
	add("disk-policy", "diskPolicy", string(a.DiskPolicy))
	add("ephemeral-disk", "ephemeralDisk", a.EphemeralDisk)
	return serverCommand("Assign it", f.Server, "assign", strings.Join(flags, " "), formatServerCall("PATCH", "/assignment", f.Server, fields))
}

// AssignServer changes the server's assignment.
func (s *Site) AssignServer(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	if r.PostForm.Has("dry") { // a page of the previous release, still open, asks only what would change
		return s.RedirectWithForm(w, r, r.URL.EscapedPath(), page.SentForm{Form: r.PostForm, InputOnly: true})
	}
	change, err := parseAssignmentForm(r)
	if err != nil {
		return s.RejectForm(w, r, s.loadAssignPage, err)
	}
	v, err := s.Manager.Assign(ctx, access.Actor(ctx), r.PathValue("ref"), change)
	if err != nil {
		return s.RejectForm(w, r, s.loadAssignPage, err)
	}
	if v.IsNode() {
		return s.redirectAssignedNode(w, r, v)
	}
	text := v.Name + " is assigned as a " + strings.ToLower(page.RoleTitle(v.Assignment.Role)) + ", node name " + v.Hostname()
	if v.Assignment.Draft {
		text += ". It is a draft: publish it before you install"
	}
	return s.RedirectDone(w, r, "/servers/"+v.ID, text)
}

// redirectAssignedNode leads to the page with the buttons that bring a new assignment to a running node.
func (s *Site) redirectAssignedNode(w http.ResponseWriter, r *http.Request, v fleet.Server) error {
	note, err := s.Manager.Renderer.SchematicNote(r.Context(), v)
	if err != nil {
		return err
	}
	text := "Saved the assignment of " + v.Name + ". The node has not changed"
	if note != "" {
		text += ". " + fleet.Capitalize(note)
	}
	return s.RedirectDone(w, r, "/servers/"+v.ID+"/config", text)
}

func parseAssignmentForm(r *http.Request) (client.AssignmentChange, error) {
	change, err := field.ReadForm[client.AssignmentChange](r.PostForm)
	value := func(name string) string { return strings.TrimSpace(r.PostFormValue(name)) }
	switch value("installDisk") {
	case otherDisk:
		change.InstallDisk = new(value("otherDisk"))
	case records.DiskByRule:
		change.InstallDisk = new(fleet.DiskRulePrefix + strings.TrimPrefix(value("diskRule"), fleet.DiskRulePrefix))
	}
	change.Patch = new(strings.ReplaceAll(r.PostFormValue("patch"), "\r\n", "\n")) // not trimmed: spaces count in YAML
	return change, err
}

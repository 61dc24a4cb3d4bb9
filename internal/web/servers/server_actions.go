package servers

import (
	"net/http"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/field"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// loadDryRunPage loads a server's page with a preview of the posted form, preserving the input.
func (s *Site) loadDryRunPage(r *http.Request) (page.View, error) {
	result, ctx, ref := records.DryRunResult{Form: r.PostFormValue("form")}, r.Context(), r.PathValue("ref")
	var err error
	if v := verb.ByKind("server." + result.Form); len(v.Does) > 0 {
		var f operation.DryRunResult
		f, err = s.Operations.DryRun(ctx, v.Kind, ref, records.FormOptionsJSON(r, v))
		f.Problem = records.RewriteHintForForm(v, f.Problem)
		result.Forecast = &f
	} else if result.Form == "install" {
		var p install.Preview
		p, err = s.Operations.DryRunInstall(ctx, ref, parseInstallForm(r))
		result.Install = &p
	} else {
		var p patches.Plan
		p, err = s.planAssignment(r)
		result.Plan = &p
	}
	if err != nil {
		return page.View{}, page.RejectedFormError{Load: s.LoadServerPage, Err: err}
	}
	return s.loadOverview(r, &result)
}

// planAssignment returns the effect of the posted assignment form on machine configs.
func (s *Site) planAssignment(r *http.Request) (patches.Plan, error) {
	change, err := parseAssignmentForm(r)
	if err != nil {
		return patches.Plan{}, err
	}
	serverChange, err := s.Manager.PreviewAssign(r.Context(), r.PathValue("ref"), change)
	if err != nil {
		return patches.Plan{}, err
	}
	return s.Manager.Plan(r.Context(), patches.Change{Servers: []patches.ServerChange{serverChange}}, patches.PlanOptions{})
}

// AssignServer changes the server's assignment, or previews the change.
func (s *Site) AssignServer(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	if records.IsDryRun(r) {
		return s.RedirectToPreview(w, r, "/servers/"+r.PathValue("ref"), s.LoadServerPage)
	}
	change, err := parseAssignmentForm(r)
	if err != nil {
		return s.RejectForm(w, r, s.LoadServerPage, err)
	}
	v, err := s.Manager.Assign(ctx, access.Actor(ctx), r.PathValue("ref"), change)
	if err != nil {
		return s.RejectForm(w, r, s.LoadServerPage, err)
	}
	text := v.Name + " is assigned as a " + strings.ToLower(page.RoleTitle(v.Assignment.Role)) + ", node name " + v.Hostname()
	if v.Assignment.Draft {
		text += ". It is a draft: publish it before you install"
	}
	return s.RedirectDone(w, r, "/servers/"+v.ID, text)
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

// ReleaseServer takes the server out of its cluster.
func (s *Site) ReleaseServer(w http.ResponseWriter, r *http.Request) error {
	v, err := s.Store.Server(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	if err := page.CheckConfirmation(r, "take server "+v.Name+" out of its cluster", v.Name); err != nil {
		return s.RejectForm(w, r, s.LoadServerPage, err)
	}
	noCluster := ""
	change := client.AssignmentChange{Cluster: &noCluster, Force: r.PostFormValue("force") == "true"}
	released, err := s.Manager.Assign(r.Context(), access.Actor(r.Context()), v.ID, change)
	if err != nil {
		return s.RejectForm(w, r, s.LoadServerPage, err)
	}
	return s.RedirectDone(w, r, "/servers/"+v.ID, strings.TrimSuffix(v.Name+" belongs to no cluster now. "+released.StateReason, ". "))
}

// RenameServer renames the server, also at its provider.
func (s *Site) RenameServer(w http.ResponseWriter, r *http.Request) error {
	v, err := s.Manager.RenameServer(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), strings.TrimSpace(r.PostFormValue("name")))
	if err != nil {
		return s.RejectForm(w, r, s.LoadServerPage, err)
	}
	if v.Provider == fleet.Manual {
		return s.RedirectDone(w, r, "/servers/"+v.ID, "It is named "+v.Name+" now")
	}
	return s.RedirectDone(w, r, "/servers/"+v.ID, "It is named "+v.Name+" at its provider now")
}

func (s *Site) MoveToVSwitch(w http.ResponseWriter, r *http.Request) error {
	op, err := s.Operations.SetVSwitch(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), r.PostFormValue("vswitch"))
	if err != nil {
		return s.RejectForm(w, r, s.LoadServerPage, err)
	}
	return s.RedirectStarted(w, r, "/servers/"+op.ServerID, "Robot is asked to change its vSwitch; that takes a minute or two")
}

// RescueServer boots the server into the rescue system.
func (s *Site) RescueServer(w http.ResponseWriter, r *http.Request) error {
	op, err := s.Operations.Rescue(r.Context(), access.Actor(r.Context()), r.PathValue("ref"))
	if err != nil {
		return s.RejectForm(w, r, s.LoadServerPage, err)
	}
	return s.RedirectStarted(w, r, "/servers/"+op.ServerID, "Booting the rescue system")
}

// LeaveRescue reboots the server from the rescue system into the system on its disks.
func (s *Site) LeaveRescue(w http.ResponseWriter, r *http.Request) error {
	op, err := s.Operations.BootFromDisk(r.Context(), access.Actor(r.Context()), r.PathValue("ref"))
	if err != nil {
		return s.RejectForm(w, r, s.LoadServerPage, err)
	}
	return s.RedirectDone(w, r, "/servers/"+op.ServerID, "It leaves the rescue system")
}

// InstallServer starts a Talos install. To wipe the disk without a further question, the user must type the server's name.
func (s *Site) InstallServer(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	v, err := s.Store.Server(ctx, r.PathValue("ref"))
	if err != nil {
		return err
	}
	options := parseInstallForm(r)
	if records.IsDryRun(r) {
		return s.RedirectToPreview(w, r, "/servers/"+v.ID, s.LoadServerPage)
	}
	if options.Wipe {
		if err := page.CheckConfirmation(r, "overwrite the disk of server "+v.Name, v.Name); err != nil {
			return s.RejectForm(w, r, s.LoadServerPage, err)
		}
	}
	if _, err = s.Operations.Install(ctx, access.Actor(ctx), v.ID, options); err != nil {
		return s.RejectForm(w, r, s.LoadServerPage, err)
	}
	return s.RedirectStarted(w, r, "/servers/"+v.ID, "Installing Talos on "+v.Name)
}

func parseInstallForm(r *http.Request) install.Options {
	checked := func(name string) bool { return r.PostFormValue(name) == "true" }
	return install.Options{
		Wipe: checked("wipe"), ImageSHA256: strings.TrimSpace(r.PostFormValue("sha256")), ViaManager: checked("viaManager"),
		OverrideUUID: checked("overrideUUID"), StaticNetwork: checked("staticNetwork"),
		Boot: fleet.BootMethod(r.PostFormValue("boot")), Delivery: fleet.Delivery(r.PostFormValue("delivery")),
	}
}

// OverrideUUID sets the UUID that the next install gives Talos.
func (s *Site) OverrideUUID(w http.ResponseWriter, r *http.Request) error {
	v, err := s.Operations.OverrideUUID(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), r.PostFormValue("uuid"))
	if err != nil {
		return s.RejectForm(w, r, s.LoadServerPage, err)
	}
	if v.UUIDOverride == "" {
		return s.RedirectDone(w, r, "/servers/"+v.ID, "The next install leaves Talos the UUID of the board")
	}
	return s.RedirectDone(w, r, "/servers/"+v.ID, "The next install gives Talos UUID "+v.UUIDOverride)
}

// RecoverUUID writes the UUID that Talos previously ran with into META.
func (s *Site) RecoverUUID(w http.ResponseWriter, r *http.Request) error {
	op, err := s.Operations.RecoverUUID(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), r.PostFormValue("uuid"))
	if err != nil {
		return s.RejectForm(w, r, s.LoadServerPage, err)
	}
	return s.RedirectStarted(w, r, "/servers/"+op.ServerID, "Giving Talos its UUID back")
}

// ProbeServer checks what responds at the address of a manually added server.
func (s *Site) ProbeServer(w http.ResponseWriter, r *http.Request) error {
	p, err := s.Operations.Probe(r.Context(), access.Actor(r.Context()), r.PathValue("ref"))
	if err != nil {
		return s.RejectForm(w, r, s.LoadServerPage, err)
	}
	text := page.Capitalize(p.Text)
	if p.HostKey != "" {
		text += "; its host key is " + p.HostKey
	}
	if p.Found == install.FoundRescue || p.Found == install.FoundMaintenance {
		return s.RedirectDone(w, r, "/servers/"+r.PathValue("ref"), text)
	}
	return s.RedirectWithForm(w, r, "/servers/"+r.PathValue("ref"), page.SentForm{InputOnly: true, Notice: &page.Notice{Tone: page.Attention, Text: text, Hint: p.Hint, Remedies: p.Remedies}})
}

// ChangeServerAddress updates the address and host keys of a manually added server.
func (s *Site) ChangeServerAddress(w http.ResponseWriter, r *http.Request) error {
	address, key := strings.TrimSpace(r.PostFormValue("address")), r.PostFormValue("hostKey")
	v, err := s.Manager.ChangeServerAddress(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), client.ServerChange{Address: &address, HostKey: &key})
	if err != nil {
		return s.RejectForm(w, r, s.LoadServerPage, err)
	}
	return s.RedirectDone(w, r, "/servers/"+v.ID, v.Name+" is reached at "+v.ProviderID+" now")
}

// RemoveServer deletes the server's record.
func (s *Site) RemoveServer(w http.ResponseWriter, r *http.Request) error {
	v, err := s.Store.Server(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	if err := page.CheckConfirmation(r, "forget server "+v.Name, v.Name); err != nil {
		return s.RejectForm(w, r, s.LoadServerPage, err)
	}
	if err := s.Manager.RemoveServer(r.Context(), access.Actor(r.Context()), v.ID); err != nil {
		return s.RejectForm(w, r, s.LoadServerPage, err)
	}
	return s.RedirectDone(w, r, "/servers", "Forgot server "+v.Name)
}

// AdoptServer takes over a server that already runs as a node of its cluster.
func (s *Site) AdoptServer(w http.ResponseWriter, r *http.Request) error {
	v, err := s.Store.Server(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	return s.AdoptAndRedirect(w, r, v.Assignment.ClusterID, s.LoadServerPage, v.ID)
}

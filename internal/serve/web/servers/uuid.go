package servers

import (
	"cmp"
	"net/http"

	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

func describeUUIDOverride(t actionTarget) actionData {
	uuid := cmp.Or(t.UUIDOverride, "UUID")
	d := actionData{
		Name: "override-uuid", Title: "Override the UUID of " + t.Name, Button: "Save for the next install",
		Summary: "For a mainboard without a valid UUID. The server is not modified yet.",
		Fields: page.TextField(page.Field{
			Form: "override-uuid", Name: "uuid", Label: "UUID", Value: t.prefill("uuid", t.UUIDOverride), Placeholder: t.Facts.UUID,
			Hint: "Default: the mainboard’s UUID. An install can also generate one.",
		}),
		Steps:    []string{"The next install writes this UUID into META.", "Disks encrypted with nodeID can then be unlocked only with this UUID."},
		Refusals: []string{"The UUID must be valid, and must not belong to another server."},
		Command:  serverCommand("Override the UUID", t.Server, "override-uuid", uuid, formatServerCall("PATCH", "", t.Server, map[string]any{"uuidOverride": uuid})),
	}
	if t.IsNode() {
		d.Problem = t.Name + " is a node of " + t.Cluster + ", so its UUID cannot change. Detach it from its cluster first."
	}
	return d
}

// OverrideUUID sets the UUID that the next install gives Talos.
func (s *Site) OverrideUUID(w http.ResponseWriter, r *http.Request) error {
	v, err := s.InstallOps.OverrideUUID(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), r.PostFormValue("uuid"))
	if err != nil {
		return s.RejectForm(w, r, s.actionLoader(describeUUIDOverride), err)
	}
	if v.UUIDOverride == "" {
		return s.RedirectDone(w, r, "/servers/"+v.ID, "The next install uses the mainboard’s UUID")
	}
	return s.RedirectDone(w, r, "/servers/"+v.ID, "The next install uses UUID "+v.UUIDOverride)
}

func describeUUIDRecovery(t actionTarget) actionData {
	uuid := cmp.Or(t.LastNodeUUID, "UUID")
	return actionData{
		Name: "recover-uuid", Title: "Recover the UUID of " + t.Name, Button: "Restart " + t.Name + " and write the UUID",
		Summary: "Unlocks disks encrypted with nodeID after a mainboard replacement. Running workloads stop without warning.",
		Fields: page.TextField(page.Field{
			Form: "recover-uuid", Name: "uuid", Label: "UUID", Value: t.prefill("uuid", t.LastNodeUUID),
			Hint: "The previous UUID. Hetzner support can provide the old mainboard’s UUID.",
		}),
		Steps: append(rescueBootSteps(t.Server),
			"The old UUID is written to the META partition. Nothing else on the disk changes.",
			"Talos boots. The operation waits until the node reports this UUID and is registered in Kubernetes.",
		),
		Refusals: []string{"Another server’s UUID is rejected. If several disks contain Talos, the operation fails before it writes."},
		Command:  serverCommand("Recover its UUID", t.Server, "recover-uuid", "--uuid "+uuid, formatServerCall("POST", "/recover-uuid", t.Server, map[string]any{"uuid": uuid})),
	}
}

// RecoverUUID writes the UUID that Talos previously ran with into META.
func (s *Site) RecoverUUID(w http.ResponseWriter, r *http.Request) error {
	op, err := s.InstallOps.RecoverUUID(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), r.PostFormValue("uuid"))
	if err != nil {
		return s.RejectForm(w, r, s.actionLoader(describeUUIDRecovery), err)
	}
	return s.RedirectToRun(w, r, op)
}

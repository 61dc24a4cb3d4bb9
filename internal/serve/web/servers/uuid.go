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
		Name: "override-uuid", Title: "Set the UUID for Talos on " + t.Name, Button: "Use it for the next install",
		Summary: "For a board that has no proper UUID. The server does not change now.",
		Fields: page.TextField(page.Field{
			Form: "override-uuid", Name: "uuid", Label: "UUID", Value: t.prefill("uuid", t.UUIDOverride), Placeholder: t.Facts.UUID,
			Hint: "Empty: the UUID of the board. An install can also make a random one.",
		}),
		Steps:    []string{"The next install writes this UUID into META.", "Disks that Talos encrypts by nodeID then open only with this UUID."},
		Refusals: []string{"A UUID that is not a proper one, or belongs to another server, is refused."},
		Command:  serverCommand("Set the UUID", t.Server, "override-uuid", uuid, formatServerCall("PATCH", "", t.Server, map[string]any{"uuidOverride": uuid})),
	}
	if t.IsNode() {
		d.Problem = t.Name + " is a node of " + t.Cluster + ", so its UUID must stay. Take it out of its cluster first."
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
		return s.RedirectDone(w, r, "/servers/"+v.ID, "The next install leaves Talos the UUID of the board")
	}
	return s.RedirectDone(w, r, "/servers/"+v.ID, "The next install gives Talos UUID "+v.UUIDOverride)
}

func describeUUIDRecovery(t actionTarget) actionData {
	uuid := cmp.Or(t.LastNodeUUID, "UUID")
	return actionData{
		Name: "recover-uuid", Title: "Give Talos on " + t.Name + " its UUID back", Button: "Restart " + t.Name + " and write the UUID",
		Summary: "After a new mainboard, this opens the disks that Talos encrypted by nodeID. What runs on the server now stops without warning.",
		Fields: page.TextField(page.Field{
			Form: "recover-uuid", Name: "uuid", Label: "UUID", Value: t.prefill("uuid", t.LastNodeUUID),
			Hint: "The UUID that Talos had before. Hetzner’s support knows the UUID of the old board.",
		}),
		Steps: append(rescueBootSteps(t.Server),
			"META on the disk of its Talos gets the old UUID. Nothing else on the disk changes.",
			"Talos boots. The operation waits until the node answers with this UUID, and Kubernetes knows it.",
		),
		Refusals: []string{"The UUID of another server is refused. If several disks have a Talos, the operation stops before it writes."},
		Command:  serverCommand("Give Talos its UUID back", t.Server, "recover-uuid", "--uuid "+uuid, formatServerCall("POST", "/recover-uuid", t.Server, map[string]any{"uuid": uuid})),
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

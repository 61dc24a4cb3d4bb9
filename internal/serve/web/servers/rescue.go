package servers

import (
	"net/http"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

func describeRescue(t actionTarget) actionData {
	d := actionData{
		Name: "rescue", Title: "Boot " + t.Name + " into the rescue system",
		Summary: "Running workloads stop without warning. Its disks are only read, and a restart boots the installed system.",
		Steps:   append(rescueBootSteps(t.Server), "Talos Manager inspects its hardware, disks and their contents."),
		Command: serverCommand("Boot the rescue system", t.Server, "rescue", "--wait", formatServerCall("POST", "/rescue", t.Server, nil)),
	}
	if (t.State == fleet.Ready || t.State == fleet.Configured) && t.Power != fleet.PowerOff {
		d.Problem = t.Name + " is a node of " + t.Cluster + ", and the rescue system would stop it without warning. Shut it down first."
	}
	return d
}

// rescueBootSteps describes how a server enters its rescue system.
func rescueBootSteps(s fleet.Server) []string {
	restart := s.Name + " is hard-reset into the rescue system, with the manager’s SSH key."
	switch s.Provider {
	case fleet.HetznerRobot:
		return []string{restart + " Robot allows 50 resets per hour.", "Talos Manager accepts only the SSH host key that Robot publishes for this boot."}
	case fleet.HetznerCloud:
		return []string{restart, "Talos Manager trusts the first SSH host key during this operation."}
	}
	return []string{
		"You boot the rescue system of " + s.Name + " with the manager’s SSH key. The operation waits until you do.",
		"Talos Manager accepts only the SSH host keys that you specified, or the first key if there are none.",
	}
}

// RescueServer boots the server into the rescue system.
func (s *Site) RescueServer(w http.ResponseWriter, r *http.Request) error {
	op, err := s.InstallOps.Rescue(r.Context(), access.Actor(r.Context()), r.PathValue("ref"))
	if err != nil {
		return s.RejectForm(w, r, s.actionLoader(describeRescue), err)
	}
	return s.RedirectToRun(w, r, op)
}

func describeBoot(t actionTarget) actionData {
	return actionData{
		Name: "boot", Title: "Boot " + t.Name + " from disk",
		Summary:  "Exits the rescue system. Its disks are not modified.",
		Steps:    []string{"The rescue system reboots.", "Talos Manager waits, and reports which system booted."},
		Refusals: []string{"A server marked as lost stays in the rescue system if it would harm its old cluster."},
		Command:  serverCommand("Exit the rescue system", t.Server, "boot", "--wait", formatServerCall("POST", "/boot", t.Server, nil)),
	}
}

// LeaveRescue reboots the server from the rescue system into the system on its disks.
func (s *Site) LeaveRescue(w http.ResponseWriter, r *http.Request) error {
	op, err := s.InstallOps.BootFromDisk(r.Context(), access.Actor(r.Context()), r.PathValue("ref"))
	if err != nil {
		return s.RejectForm(w, r, s.actionLoader(describeBoot), err)
	}
	return s.RedirectToRun(w, r, op)
}

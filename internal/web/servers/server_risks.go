package servers

import (
	"fmt"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

func assignRisk(d serverData) page.Risk {
	return page.Risk{
		Steps: []string{
			"The machine config is made and checked with what you enter; if it does not work, nothing is saved.",
			"Only the record of " + d.Server.Name + " changes. The server itself does not change before you install Talos.",
		},
		Lost:       "nothing on the server. The new assignment replaces the old one.",
		Safeguards: []string{"You cannot change the assignment of a running node.", "An unknown disk is refused, and so is a rule that chooses none or several."},
	}
}

func rescueRisk(s fleet.Server) page.Risk {
	r := page.Risk{
		Steps:      []string{"The manager reads its hardware, its disks and their contents."},
		Lost:       verb.Rescue.Loses,
		Safeguards: []string{"For a node that is Ready, this is refused.", "Nothing is written to a disk. A restart boots the old system."},
	}
	before := map[fleet.Provider][]string{
		fleet.HetznerRobot: {"Robot boots the rescue system at the next start, with the SSH key of this manager.", s.Name + " " + describeRescueBoot(s) + "; Robot allows 50 such restarts an hour.", "The manager accepts only the SSH host key that Robot publishes for this boot."},
		fleet.HetznerCloud: {"The Cloud boots the rescue system at the next start, with the SSH key of this manager.", s.Name + " " + describeRescueBoot(s) + ".", "The manager trusts the first SSH host key during this operation."},
		fleet.Manual:       {s.Name + " " + describeRescueBoot(s) + " with the SSH key of this manager in it.", "The manager accepts only the SSH host keys that you gave; without any, it trusts the first."},
	}
	r.Steps = append(before[s.Provider], r.Steps...)
	return r
}

func installRisk(d serverData) page.Risk {
	r := page.Risk{
		Steps: []string{
			d.Server.Name + " " + describeRescueBoot(d.Server) + "; then it joins " + d.Row.Cluster + " as " + strings.ToLower(page.RoleTitle(d.Server.Assignment.Role)) + ".",
			"The install chooses among the disks that it finds now, and stops arrays on the chosen one.",
			"Talos is written to the disk and read back. From here on, the old system is gone.",
			"Talos boots, gets its machine config once by a one-time code, and joins the cluster.",
		},
		Lost:       describeInstallLoss(d),
		Safeguards: []string{"Before it writes, the install checks the config, the UUID of the server and the WWID of the disk.", "If you cancel before the write, nothing on the disk has changed."},
	}
	if d.DiskForecast.Question != "" {
		r.Safeguards = append(r.Safeguards, "By its disk policy ("+string(d.DiskForecast.Policy)+") the install stops and asks. You answer with the serial number of each disk that changes.")
	}
	return r
}

func renameRisk(s fleet.Server) page.Risk {
	first := "Hetzner is asked to rename it."
	if s.Provider == fleet.Manual {
		first = "Its record gets the new name."
	}
	return page.Risk{
		Steps:      []string{first, "If its node has no name of its own, the next install gives it this name."},
		Lost:       "nothing.",
		Safeguards: []string{"For a running node with the old name, this is refused.", "Two nodes of a cluster cannot have the same name."},
	}
}

func releaseRisk(d serverData) page.Risk {
	lost := "its assignment: role, node name, disk, patch."
	if d.Server.IsNode() {
		lost += " Talos still runs on it, and is a member of " + d.Row.Cluster + " until you wipe it: drain it and remove it from etcd first."
	}
	steps := []string{d.Server.Name + " is free: you can assign and install it again.", "The server itself does not change, and its disks keep their data."}
	if disks := d.Server.Facts.Disks; len(disks) > 0 {
		steps[1] = "The machine is not touched: what is on " + describeDisks(disks) + " stays."
	}
	r := page.Risk{Steps: steps, Lost: lost, Safeguards: []string{"The history keeps its own patches."}}
	if d.Server.Assignment.Role == fleet.ControlPlane {
		r.Safeguards = append(r.Safeguards, "A control plane that etcd still counts as a member is refused, unless you tick the box below.")
	}
	return r
}

func recoverUUIDRisk(s fleet.Server) page.Risk {
	return page.Risk{
		Steps: []string{
			s.Name + " " + describeRescueBoot(s) + ".",
			"META on the disk of its Talos gets the old UUID. Nothing else on the disk changes.",
			"Talos boots. The operation waits until the node answers with this UUID, and Kubernetes knows it.",
		},
		Lost:       verb.RecoverUUID.Loses,
		Safeguards: []string{"A UUID of another server is refused.", "If several disks have a Talos, it stops before it writes."},
	}
}

func overrideUUIDRisk(d serverData) page.Risk {
	return page.Risk{
		Steps:      []string{"The next install writes this UUID into META. Before that, the server does not change."},
		Lost:       "nothing now. Disks that Talos encrypts by nodeID will only open with this UUID.",
		Safeguards: []string{"A UUID that is no proper one, or belongs to another server, is refused.", "For a running node, this is refused."},
	}
}

func vswitchRisk(d serverData) page.Risk {
	return page.Risk{
		Steps:      []string{"Robot takes " + d.Server.Name + " out of every other vSwitch, and puts it into the chosen one. Each change takes 10 to 120 seconds."},
		Lost:       verb.VSwitch.Loses,
		Safeguards: []string{"For a node that would lose the private network of its cluster, this is refused."},
	}
}

func probeRisk() page.Risk {
	return page.Risk{
		Steps:      []string{"SSH is tried at its address, then Talos’ API.", "A rescue system, or Talos without a config, gives the hardware."},
		Lost:       "nothing.",
		Safeguards: []string{"The manager reads nothing from a system that runs from a disk."},
	}
}

func changeAddressRisk() page.Risk {
	return page.Risk{
		Steps:      []string{"The record gets the new address. The server itself does not change."},
		Lost:       "the old address and host keys.",
		Safeguards: []string{"The address of another server is refused, and so is one that breaks the machine config."},
	}
}

func removeRisk(s fleet.Server) page.Risk {
	lost := "its record: hardware, its own patches and their history."
	if disks := s.Facts.Disks; len(disks) > 0 {
		lost += " Of its disks " + describeDisks(disks) + " nothing is lost."
	}
	steps := []string{"The record is removed. The server itself does not change."}
	if s.Provider != fleet.Manual {
		steps = append(steps, "If its account lists it again, it comes back as a new server.")
	}
	return page.Risk{Steps: steps, Lost: lost, Safeguards: []string{"For a server with a cluster or a running operation, this is refused.", "Its events stay."}}
}

// describeRescueBoot describes how a server enters its rescue system.
func describeRescueBoot(s fleet.Server) string {
	if s.Provider == fleet.Manual {
		return "waits until somebody boots its rescue system"
	}
	return "is restarted by force into the rescue system"
}

// describeInstallLoss describes what an install destroys, as far as the disk's contents are known.
func describeInstallLoss(d serverData) string {
	stops := "what runs on it now stops without warning"
	disk, known := d.installDisk()
	switch {
	case d.isInstallDiskBlank():
		return stops + "; the disk is blank."
	case known:
		return fmt.Sprintf("%s; everything on %s (serial %s): %s.", stops, disk.Name, disk.Serial, strings.Join(disk.Contents, ", "))
	}
	return stops + "; everything on that disk. Its contents are not known yet: the install reads them before it writes."
}

func assignedOrGuessedRole(s fleet.Server) fleet.Role {
	if s.Assignment.Role != "" {
		return s.Assignment.Role
	}
	return fleet.GuessRole(s.Name)
}

func assignTitle(d serverData) string {
	if d.Server.Assignment.Assigned() {
		return "Change its assignment"
	}
	return "Assign to a cluster"
}

// canRecoverUUID reports whether the server may hold a Talos install whose UUID can be restored.
func canRecoverUUID(s fleet.Server) bool {
	return s.Assignment.Assigned() && s.State != fleet.Ready && s.State != fleet.Configured && s.State != fleet.Installing &&
		(s.LastNodeUUID != "" || !s.Installed.At.IsZero() || s.State == fleet.Unhealthy)
}

// canRemove reports whether the server's record can be deleted.
func canRemove(s fleet.Server) bool {
	return !s.Assignment.Assigned() && (s.Provider == fleet.Manual || !s.MissingAt.IsZero())
}

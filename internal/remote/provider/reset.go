package provider

import "github.com/talos-manager/talos-manager/internal/fleet"

// Reset is a way to restart a server or switch its power.
type Reset string

// The resets, mildest first. Robot's manual reset by a technician ("man") is left out, because no program should order it.
const (
	PowerOn    Reset = "power on"    // starts a server that is off; the only one offered then
	SoftReset  Reset = "soft reset"  // Ctrl-Alt-Del or ACPI; the running system may ignore it
	HardReset  Reset = "hard reset"  // the reset button
	PowerCycle Reset = "power cycle" // cuts and restores the power
	PowerOff   Reset = "power off"   // cuts the power; boots nothing, so AvailableResets omits it
)

// ErrNoPowerControl means that no API can restart the server. A person must do it.
var ErrNoPowerControl = &fleet.Error{
	Kind: fleet.Invalid, Text: "the manager cannot restart this server",
	Hint: "restart it manually, on site or through its remote console",
}

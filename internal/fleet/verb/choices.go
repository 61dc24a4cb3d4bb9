package verb

import (
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
)

// Choice is a value of an option, as pages show it.
type Choice struct{ Value, Name, Meaning string }

// enumChoices describes the values of enums, by option name. Options with the same name mean the same in all operations.
var enumChoices = map[string][]Choice{
	"mode": {
		{ApplyAuto, "Now", "Reboots a node only if required"},
		{ApplyNoReboot, "Now, without a reboot", "Changes that require one stay pending"},
		{ApplyReboot, "Now, with a reboot", "Even if no change requires one"},
		{ApplyStaged, "At next reboot", "Nothing changes until then"},
		{ApplyTry, "Try for one minute", "Reverts unless you keep the config"},
	},
	"pods": {
		{"ask", "Ask me", ""},
		{"leave", "Leave them on the node", ""},
		{"stop", "Skip the drain", ""},
	},
	"state": {
		{"on", "Power on", "No data is lost"},
		{"off", "Power off", "It stays off until you power it on"},
		{"cycle", "Power cycle", "For an unresponsive server"},
	},
	"api": {
		{"both", "Talos and Kubernetes", "All talosconfigs and kubeconfigs stop working"},
		{"talos", "Talos only", "Kubeconfigs keep working"},
		{"kubernetes", "Kubernetes only", "Talosconfigs keep working"},
	},
	"restart": {
		{"system", "Pods in kube-system", ""},
		{"all", "All pods", ""},
		{"none", "None", ""},
	},
}

// Choices returns the allowed values of an enum, or nil for other options.
func (o Option) Choices() []Choice {
	return lists.Filter(enumChoices[o.Name], func(c Choice) bool { return slices.Contains(o.Values, c.Value) })
}

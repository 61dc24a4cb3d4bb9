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
		{ApplyAuto, "Now", "A node reboots only if a change needs it"},
		{ApplyNoReboot, "Now, without a reboot", "Changes that need one wait for it"},
		{ApplyReboot, "Now, with a reboot", "Also if no change needs one"},
		{ApplyStaged, "With the next reboot", "Nothing changes until then"},
		{ApplyTry, "For one minute", "The node then goes back, unless you keep the config"},
	},
	"pods": {
		{"ask", "Ask me", ""},
		{"leave", "Leave them on the node", ""},
		{"stop", "Move no pod at all", ""},
	},
	"state": {
		{"on", "Switch on", "Nothing is lost"},
		{"off", "Switch off", "It stays off until you switch it on"},
		{"cycle", "Switch off and on again", "For a server that hangs"},
	},
	"api": {
		{"both", "Talos and Kubernetes", "All talosconfigs and kubeconfigs stop working"},
		{"talos", "Talos only", "Kubeconfigs keep working"},
		{"kubernetes", "Kubernetes only", "Talosconfigs keep working"},
	},
	"restart": {
		{"system", "The pods of kube-system", ""},
		{"all", "All pods", ""},
		{"none", "None", ""},
	},
}

// Choices returns the allowed values of an enum, or nil for other options.
func (o Option) Choices() []Choice {
	return lists.Filter(enumChoices[o.Name], func(c Choice) bool { return slices.Contains(o.Values, c.Value) })
}

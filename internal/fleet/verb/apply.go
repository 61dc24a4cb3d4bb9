package verb

import "time"

// Apply gives a running node the machine config generated from the settings.
var Apply = Verb{
	Kind: "server.apply", Title: "Configure", ProgressTitle: "Configuring", Noun: "config change", Routine: true, StopsNode: true, KeepsState: true, NodesOnly: true, AppliesSettings: true,
	Short:   "Apply the saved machine config to nodes to fix config drift",
	Options: ApplyOptions{},
	Does: []string{
		"Applies the saved machine config. Changes that need no reboot take effect immediately; Talos restarts the affected services.",
		"If a change requires a reboot, the node is drained first and reboots with the new config.",
	},
	Loses: "nothing on its disks. If it reboots, evicted pods lose any data outside volumes.",
	Guards: append([]string{
		"Disk encryption is not changed: the node would not boot again.",
	}, downtimeGuards...),
	CancelEffects: []CancelEffect{
		{nil, "nothing: its config is unchanged."},
		{[]string{"give it the config"}, "the node may have the new config. Changes that need a reboot take effect at the next one."},
	},
	RetryHelp: "Compares the configs again and runs the remaining steps.",
	Duration:  4 * time.Minute,
	Page: Page{
		ChartMark: "Config apply",

		Several: true, Label: "Apply machine config", Heading: "Apply machine config to %s", Keywords: "configure config patch drift the settings",
		Button:  "Apply machine config to %s",
		Summary: "Applies the saved machine config. The node is drained and rebooted only if a change requires it.",
	},
}

// ConfigApplyVerb returns the operation that applies the settings to a node, for callers that have just changed them.
func ConfigApplyVerb() Verb { return Apply }

// Values of ApplyOptions.Mode.
const (
	ApplyAuto     = "auto"
	ApplyNoReboot = "no-reboot"
	ApplyReboot   = "reboot"
	ApplyStaged   = "staged"
	ApplyTry      = "try"
)

type ApplyOptions struct {
	Confirmation
	Mode string `json:"mode,omitempty" short:"m" enum:"auto,no-reboot,reboot,staged,try" default:"auto" doc:"apply mode: auto reboots the node only if required, no-reboot never reboots, reboot always does, staged waits for the next reboot, try reverts after a minute" label:"Mode" page:"main"`
	DowntimeOptions
	Patch     string `json:"patch,omitempty" needs:"administrator" arg:"file" doc:"in try mode, an unsaved patch to include, as YAML or @FILE. It is saved if you keep the config"`
	PatchName string `json:"as,omitempty" for:"commands" default:"tried" doc:"name for that patch; replaces an existing patch of the same name"`
	Layer     string `json:"layer,omitempty" for:"commands" doc:"layer for that patch: config/NAME, cluster/NAME, role/CLUSTER/worker; defaults to the server layer"`
}

func (o ApplyOptions) MayReboot() bool {
	return o.Mode != ApplyNoReboot && o.Mode != ApplyStaged && o.Mode != ApplyTry
}

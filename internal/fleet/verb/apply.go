package verb

import "time"

// Apply gives a running node the machine config generated from the settings.
var Apply = Verb{
	Kind: "server.apply", Title: "Configure", ProgressTitle: "Configuring", Noun: "config change", Routine: true, StopsNode: true, KeepsState: true, NodesOnly: true, AppliesSettings: true,
	Short:   "Apply the saved settings to running nodes",
	Options: ApplyOptions{},
	Does: []string{
		"The node gets the machine config from the saved settings. What can change while it runs takes effect at once; Talos restarts the services that need it.",
		"If a change needs a reboot, its pods move to other nodes first, and it reboots with the new config.",
	},
	Loses: "nothing on its disks. If it reboots, pods that move lose what they keep outside of volumes.",
	Guards: append([]string{
		"Disk encryption is not changed: the node would not boot again.",
	}, downtimeGuards...),
	CancelEffects: []CancelEffect{
		{nil, "nothing: its config is unchanged."},
		{[]string{"give it the config"}, "the node may have the new config. What needs a reboot takes effect with the next one."},
	},
	RetryHelp: "It compares the configs again, and does what is left.",
	Duration:  4 * time.Minute,
	Page: Page{
		Several: true, Label: "Apply the settings", Heading: "Apply the settings to %s", Keywords: "configure config patch drift",
		Button:  "Apply the settings to %s",
		Summary: "The node gets the saved settings. It reboots only if a change needs it, and its pods move to other nodes first.",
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
	Mode string `json:"mode,omitempty" short:"m" enum:"auto,no-reboot,reboot,staged,try" default:"auto" doc:"when it takes effect: auto reboots the node only if a change needs it, no-reboot never does, reboot does in any case, staged leaves it to the next reboot, try takes it back after a minute" label:"When" page:"main"`
	DowntimeOptions
	Patch     string `json:"patch,omitempty" needs:"administrator" arg:"file" doc:"with mode try: also a patch that is not saved yet, YAML or @FILE. If the node keeps the config, it is saved"`
	PatchName string `json:"as,omitempty" for:"commands" default:"tried" doc:"name of that patch: an existing patch with this name gets the new text"`
	Layer     string `json:"layer,omitempty" for:"commands" doc:"layer of that patch: config/NAME, cluster/NAME, role/CLUSTER/worker; by default the server's own"`
}

func (o ApplyOptions) MayReboot() bool {
	return o.Mode != ApplyNoReboot && o.Mode != ApplyStaged && o.Mode != ApplyTry
}

package client

import (
	"context"
	"net/http"
	"time"
)

// Disk policies (what an install may overwrite without asking), delivery methods for the machine config, and boot methods.
const (
	CleanOnly = "clean-only" // only blank disks
	WipeOurs  = "wipe-ours"  // also the disk of an earlier install by this manager on this server
	WipeAll   = "wipe-all"   // also any data on the chosen disk

	Pull = "pull" // the machine fetches its config from the manager
	Push = "push" // the manager sends the config to the machine

	BootImage = "image" // write an image to the disk and boot from it
	BootKexec = "kexec" // start Talos from the rescue system; it installs itself
	BootAuto  = "auto"  // kexec if few provider restarts are left, otherwise image
)

// InstallOptions are the options of an install.
type InstallOptions struct {
	Wipe          bool   `json:"wipe,omitempty" doc:"overwrite data without confirmation; same as the disk policy wipe-all"`
	DiskPolicy    string `json:"diskPolicy,omitempty" enum:"clean-only,wipe-ours,wipe-all" doc:"what to overwrite without confirmation; absent: the policy of the server or its cluster"`
	Delivery      string `json:"delivery,omitempty" enum:"pull,push" doc:"how the server gets its machine config; absent: push if it cannot reach the manager (HOST is not set, or is private and the server has no private network), else pull"`
	Boot          string `json:"boot,omitempty" enum:"image,kexec,auto" doc:"how Talos boots the first time; absent: image"`
	OverrideUUID  bool   `json:"overrideUUID,omitempty" doc:"if the board has no valid UUID, write a permanent one to META"`
	StaticNetwork bool   `json:"staticNetwork,omitempty" doc:"write the rescue system's addresses to META, for networks without DHCP"`
	ViaManager    bool   `json:"viaManager,omitempty" doc:"serve the image from the manager, which downloads it only once"`
	ImageSHA256   string `json:"imageSHA256,omitempty" doc:"checksum of the image file, hex"`
}

// InstallPlanRequest lists the servers to plan or install, in install order.
type InstallPlanRequest struct {
	Servers []string `json:"servers" minItems:"1" doc:"names or ids"`
	InstallOptions
}

// InstallPlan predicts the course of several installs if they started now. Durations are medians of past installs, or typical values.
type InstallPlan struct {
	At      time.Time        `json:"at"`
	End     time.Time        `json:"end,omitzero" doc:"end of the last install; absent if none can finish unattended"`
	Servers []PlannedInstall `json:"servers" nullable:"false" doc:"in install order"`
	Budgets []PlannedBudget  `json:"budgets,omitempty" doc:"rate limits that the installs use"`
	Times   []PhaseTime      `json:"times,omitempty" doc:"durations that the estimate uses"`
	AtOnce  int              `json:"atOnce" doc:"number of installs that run in parallel; a waiting install does not count"`
	Shorter []ShorterPlan    `json:"shorter,omitempty" doc:"ways to finish sooner, best first"`

	DeliveryNote string `json:"deliveryNote,omitempty" doc:"security notice to show before the install, if a machine config would be pushed"`
}

// PlannedInstall is the forecast for one server.
type PlannedInstall struct {
	Server    Ref            `json:"server"`
	Cluster   string         `json:"cluster,omitempty"`
	Role      string         `json:"role,omitempty"`
	Account   string         `json:"account,omitempty"`
	Delivery  string         `json:"delivery,omitempty" enum:"pull,push" doc:"how the server would get its machine config"`
	Start     time.Time      `json:"start,omitzero"`
	End       time.Time      `json:"end,omitzero" doc:"absent: it would not finish unattended"`
	Restarts  int            `json:"restarts,omitempty" doc:"reboots counted against the account's rate limit"`
	Phases    []PlannedPhase `json:"phases,omitempty"`
	Problems  []Problem      `json:"problems,omitempty" doc:"why it would be rejected or fail"`
	Questions []string       `json:"questions,omitempty" doc:"prompts that would need input"`
	Warnings  []Problem      `json:"warnings,omitempty" doc:"problems that would appear after a successful install"`
}

// Problem is an obstacle to an install or another operation, with a hint on how to fix it.
type Problem struct {
	Text string `json:"text"`
	Hint string `json:"hint,omitempty"`
	Kind Kind   `json:"kind,omitempty" doc:"error kind if the request would be rejected; absent if it would be accepted"`
}

// PlannedPhase is a phase of an install. It waits from Start to Works, then runs until End.
type PlannedPhase struct {
	Name     string    `json:"name"`
	Start    time.Time `json:"start"`
	Works    time.Time `json:"works" doc:"when the wait ends"`
	End      time.Time `json:"end"`
	WaitsFor string    `json:"waitsFor,omitempty"`
}

// PlannedBudget is a plan's use of one provider rate limit.
type PlannedBudget struct {
	Account string    `json:"account"`
	Group   string    `json:"group" doc:"group of endpoints"`
	Calls   int       `json:"calls" doc:"number of calls allowed in a window"`
	Seconds float64   `json:"seconds" doc:"length of the window"`
	Used    int       `json:"used" doc:"calls already used"`
	Back    time.Time `json:"back,omitzero" doc:"when the used calls are available again"`
	Needed  int       `json:"needed" doc:"calls that the plan needs"`
	Last    time.Time `json:"last,omitzero" doc:"when the plan makes its last call"`
}

// PhaseTime is the estimated duration of a phase.
type PhaseTime struct {
	Provider string  `json:"provider"`
	Phase    string  `json:"phase"`
	Seconds  float64 `json:"seconds"`
	Measured int     `json:"measured,omitempty" doc:"number of past operations that the median is based on; absent: a typical time"`
}

// ShorterPlan is a suggestion for finishing the installs sooner.
type ShorterPlan struct {
	What    string    `json:"what"`
	How     string    `json:"how,omitempty" doc:"a command"`
	Seconds float64   `json:"savesSeconds" doc:"time saved until all installs are done"`
	Each    float64   `json:"savesSecondsEach,omitempty" doc:"average time saved per install"`
	End     time.Time `json:"end,omitzero"`
}

// InstallPreview predicts what an install would do to a server, based on the records and its last facts.
type InstallPreview struct {
	Server       string          `json:"server"`
	Cluster      string          `json:"cluster,omitempty"`
	TalosVersion string          `json:"talosVersion,omitempty"`
	Schematic    string          `json:"schematic,omitempty" doc:"Image Factory id; absent for a plain image"`
	Image        string          `json:"image,omitempty"`
	Kernel       string          `json:"kernel,omitempty" doc:"for kexec, in place of an image"`
	Initramfs    string          `json:"initramfs,omitempty"`
	Plain        bool            `json:"plain,omitempty" doc:"an image from the manager's settings, not the Image Factory"`
	Delivery     string          `json:"delivery"`
	DeliveryNote string          `json:"deliveryNote,omitempty" doc:"security notice, if the machine config would be pushed"`
	Boot         string          `json:"boot"`
	Maintenance  bool            `json:"maintenance,omitempty" doc:"Talos is in maintenance mode: it receives its machine config and installs itself, with no rescue system, image or scripts"`
	FactsAt      time.Time       `json:"factsAt,omitzero" doc:"when its hardware was read; absent: never"`
	Disk         *Disk           `json:"disk,omitempty"`
	Contents     []string        `json:"contents,omitempty" doc:"contents of the disk that would be lost"`
	DiskPolicy   string          `json:"diskPolicy"`
	Verdict      string          `json:"verdict,omitempty" doc:"what the disk policy decides for that disk"`
	Question     string          `json:"question,omitempty" doc:"the prompt that the install would show"`
	Meta         []PreviewMeta   `json:"meta,omitempty" doc:"what would be written to the META partition"`
	Steps        []string        `json:"steps" nullable:"false"`
	Scripts      []PreviewScript `json:"scripts,omitempty" doc:"scripts that would run on the machine, in order"`
	Problems     []Problem       `json:"problems,omitempty" doc:"why it would be rejected or fail"`
	Warnings     []Problem       `json:"warnings,omitempty" doc:"problems that would appear after a successful install"`
}

// PreviewMeta is a value for the META partition.
type PreviewMeta struct {
	Key   uint8  `json:"key"`
	Name  string `json:"name"`
	Value string `json:"value" doc:"… stands for the one-time code, which is generated at write time"`
}

// PreviewScript is a script that the install would run on the machine.
type PreviewScript struct {
	Step string `json:"step"`
	Name string `json:"name"`
	Line string `json:"line" doc:"the command line; … stands for values known only at run time"`
	Why  string `json:"why,omitempty"`
	Text string `json:"text"`
}

// InstallServer starts installing Talos on an assigned server, as a node of its cluster.
func (c *Client) InstallServer(ctx context.Context, ref string, options InstallOptions) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPost, apiPath("/servers/%s/install", ref), nil, options)
}

// Ordered is the result of InstallServers for one server.
type Ordered struct {
	Server    Ref        `json:"server"`
	Operation *Operation `json:"operation,omitempty" doc:"the operation that was started"`
	Error     *Error     `json:"error,omitempty" doc:"why no operation was started"`
}

// InstallServers starts installs on several servers, in order. If any name is unknown, nothing starts. A rejected install does
// not prevent the others.
func (c *Client) InstallServers(ctx context.Context, req InstallPlanRequest) (List[Ordered], error) {
	return call[List[Ordered]](ctx, c, http.MethodPost, apiPath("/servers/install"), nil, req)
}

// PreviewInstall returns what an install would do, without changing anything. A manually added server is probed for Talos in
// maintenance mode.
func (c *Client) PreviewInstall(ctx context.Context, ref string, options InstallOptions) (InstallPreview, error) {
	return call[InstallPreview](ctx, c, http.MethodPost, apiPath("/servers/%s/install/preview", ref), nil, options)
}

// PlanInstalls predicts how long installs on these servers would take and what each would wait for. It changes nothing, but
// probes manually added servers as PreviewInstall does.
func (c *Client) PlanInstalls(ctx context.Context, r InstallPlanRequest) (InstallPlan, error) {
	return call[InstallPlan](ctx, c, http.MethodPost, apiPath("/servers/install-plan"), nil, r)
}

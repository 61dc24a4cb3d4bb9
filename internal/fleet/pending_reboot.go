package fleet

import "time"

// PendingReboot lists the settings of a node's machine config that take effect only at its next boot. The zero value means none.
type PendingReboot struct {
	Settings []string  `json:"settings,omitempty"` // for display: "cluster.etcd.extraArgs"
	Staged   bool      `json:"staged,omitempty"`   // the next boot uses a different machine config
	BootID   string    `json:"boot,omitempty"`     // the settings are pending only while the node has this boot ID
	Since    time.Time `json:"since,omitzero"`
}

// IsPending reports whether any settings are waiting for a reboot.
func (r PendingReboot) IsPending() bool { return r.BootID != "" }

// Summary names the first few settings, for display.
func (r PendingReboot) Summary() string {
	const maxNames = 3
	if len(r.Settings) == 0 {
		return "its machine config"
	}
	return JoinTruncated(r.Settings, maxNames)
}

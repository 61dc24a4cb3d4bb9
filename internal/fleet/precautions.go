package fleet

import "time"

// Precaution is something that a cluster should have before its first outage. Its values are stored: never rename one.
type Precaution string

// The precautions.
const (
	PrecautionBackup        Precaution = "backup"
	PrecautionSavedKey      Precaution = "saved-key"
	PrecautionSecondPlace   Precaution = "second-place"
	PrecautionAlertChannel  Precaution = "alert-channel" // one serves all clusters
	PrecautionRestoreTest   Precaution = "restore-test"
	PrecautionControlPlanes Precaution = "control-planes"
	PrecautionDataCentres   Precaution = "data-centres"
	PrecautionEndpoint      Precaution = "endpoint"
	PrecautionHeadroom      Precaution = "headroom"
)

// Goal names what p asks for. It returns "" if p is unknown or cannot be dismissed, like the key: backups are useless without it.
func (p Precaution) Goal() string {
	return map[Precaution]string{
		PrecautionBackup:        "a backup",
		PrecautionSecondPlace:   "off-site backups",
		PrecautionAlertChannel:  "an alert channel",
		PrecautionRestoreTest:   "a restore test",
		PrecautionControlPlanes: "three control planes",
		PrecautionDataCentres:   "control planes in several data centers",
		PrecautionEndpoint:      "a highly available endpoint",
		PrecautionHeadroom:      "spare capacity for a node failure",
	}[p]
}

// Precautions holds the records that show how well a cluster is prepared for an outage.
type Precautions struct {
	Plan            BackupPlan
	LastBackup      Backup    // zero if there is none
	TestPassedAt    time.Time // of the last restore test that passed
	ControlPlanes   []Server  // running or being installed; they have only ID, State, Location and their addresses
	HasAlertChannel bool
	Headroom        CapacityWarning // zero if there is enough
	Dismissed       []Precaution
}

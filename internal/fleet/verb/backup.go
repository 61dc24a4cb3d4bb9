package verb

import "time"

// Backup takes a backup of a cluster.
var Backup = Verb{
	Kind: "cluster.backup", Title: "Back up", ProgressTitle: "Backing up", Noun: "backup", Routine: true, NowSubcommand: true, ReadOnly: true,
	Short:   "Back up etcd now, to the destination in the backup schedule",
	Options: BackupOptions{},
	Does: []string{
		"Takes an etcd snapshot and verifies its integrity, age and cluster.",
		"Packs the snapshot, cluster secrets and control plane machine configs into one file, encrypted to the recipient.",
		"Stores the file at the backup destination, then deletes backups beyond the retention age or count.",
	},
	Loses:         "nothing.",
	Guards:        []string{"The snapshot is read with a backup-only certificate.", "The newest backup is never deleted."},
	CancelEffects: []CancelEffect{{nil, "nothing. Completed backups are kept."}},
	RetryHelp:     "Takes the backup again, unless it is already stored.",
	Duration:      time.Minute,
	Page: Page{
		Label: "Back up now", Heading: "Back up %s", Keywords: "backup snapshot etcd save",
	},
}

// BackupOptions is empty: the backup plan decides everything.
type BackupOptions struct{}

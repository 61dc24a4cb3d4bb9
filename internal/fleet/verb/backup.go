package verb

import "time"

// Backup takes a backup of a cluster.
var Backup = Verb{
	Kind: "cluster.backup", Title: "Back up", ProgressTitle: "Backing up", Noun: "backup", Routine: true, NowSubcommand: true, ReadOnly: true,
	Short:   "Back up clusters now, to the destination of their backup plan",
	Options: BackupOptions{},
	Does: []string{
		"A member of etcd writes a snapshot, which is checked for integrity, age and cluster.",
		"The snapshot, the secrets of the cluster and the machine configs of its control planes become one file, which only its recipient can read.",
		"The file goes to the plan's destination. Then backups beyond the plan's age or count limit are deleted.",
	},
	Loses:         "nothing.",
	Guards:        []string{"The snapshot is read with a certificate that can do nothing else.", "The newest backup is never deleted."},
	CancelEffects: []CancelEffect{{nil, "nothing. Backups that were made stay."}},
	RetryHelp:     "The backup is taken again, unless it was stored already.",
	Duration:      time.Minute,
	Page: Page{
		Label: "Back up now", Heading: "Back up %s", Keywords: "backup snapshot etcd save",
	},
}

// BackupOptions is empty: the backup plan decides everything.
type BackupOptions struct{}

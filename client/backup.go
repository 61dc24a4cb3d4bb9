package client

import (
	"context"
	"io"
	"net/http"
	"time"
)

// BackupPlan defines where a cluster's backups are stored, who can decrypt them, and how long they are kept.
type BackupPlan struct {
	To        string `json:"to,omitempty" doc:"a directory on the manager's host, or https://HOST/BUCKET/PREFIX for S3-compatible storage; empty: no backups"`
	Region    string `json:"region,omitempty" doc:"storage region, if required"`
	KeyID     string `json:"keyId,omitempty" doc:"access key ID for the storage"`
	Secret    string `json:"secret,omitempty" flag:"-" doc:"secret access key. It is never shown; omit it to keep the current one"`
	Recipient string `json:"recipient,omitempty" doc:"age or SSH public key to encrypt the backups to"`
	Every     string `json:"every,omitempty" doc:"interval between backups, such as 6h or 1d; empty: on demand only"`
	Keep      int    `json:"keep,omitempty" minimum:"0" doc:"number of backups to keep; 0: all"`
	KeepFor   string `json:"keepFor,omitempty" doc:"how long to keep a backup, such as 90d; empty: no limit. The newest is always kept"`
	Warning   string `json:"warning,omitempty" flag:"-" readOnly:"true" doc:"action needed to keep all backups available"`
}

// Backup is an encrypted file with everything needed to restore a cluster. Only its recipient can decrypt it.
type Backup struct {
	ID       string    `json:"id"`
	Name     string    `json:"name" doc:"file name"`
	To       string    `json:"to" doc:"where it is stored"`
	At       time.Time `json:"at"`
	Revision int64     `json:"revision" doc:"etcd revision; higher is newer"`
	Source   string    `json:"source" doc:"etcd member that the snapshot was taken from"`
	Members  []string  `json:"members" doc:"etcd members at that time"`
	Size     int64     `json:"size" doc:"file size in bytes"`
	SHA256   string    `json:"sha256" doc:"file checksum; empty, like revision, source and members, if the manager found the file but has no record of it"`
	Drill    *Drill    `json:"drill,omitempty" doc:"the last restore test of this backup, if any"`
}

// DrillResult is the outcome of a drill.
type DrillResult string

// Results of drills.
const (
	DrillPassed     DrillResult = "passed"
	DrillNotStarted DrillResult = "not started" // the backup is intact, but nothing was started from it
	DrillFailed     DrillResult = "failed"
)

// Drill is a test restore from a backup. The holder of the backup's key runs it and reports the result to the manager.
type Drill struct {
	ID         string      `json:"id,omitempty" readOnly:"true"`
	At         time.Time   `json:"at,omitzero" readOnly:"true"`
	Backup     string      `json:"backup,omitempty" readOnly:"true" doc:"ID of the backup, which may have been deleted since"`
	Name       string      `json:"name,omitempty" readOnly:"true" doc:"file name of the backup"`
	Actor      string      `json:"actor,omitempty" readOnly:"true" doc:"who ran it"`
	Result     DrillResult `json:"result" enum:"passed,not started,failed" doc:"not started: the backup is intact, but nothing was started from it"`
	Why        string      `json:"why,omitempty" maxLength:"2000" doc:"why it did not pass"`
	Nodes      int         `json:"nodes,omitempty" minimum:"0" doc:"number of nodes in the restored cluster"`
	Namespaces int         `json:"namespaces,omitempty" minimum:"0"`
	Secrets    int         `json:"secrets,omitempty" minimum:"0" doc:"number of Secrets, all decrypted successfully"`
}

// BackupPlan returns a cluster's backup plan.
func (c *Client) BackupPlan(ctx context.Context, cluster string) (BackupPlan, error) {
	return call[BackupPlan](ctx, c, http.MethodGet, apiPath("/clusters/%s/backup-plan", cluster), nil, nil)
}

// SetBackupPlan sets a cluster's backup plan. The manager first tests that it can write to the destination.
func (c *Client) SetBackupPlan(ctx context.Context, cluster string, p BackupPlan) (BackupPlan, error) {
	return call[BackupPlan](ctx, c, http.MethodPut, apiPath("/clusters/%s/backup-plan", cluster), nil, p)
}

// Backups lists a cluster's backups, newest first.
func (c *Client) Backups(ctx context.Context, cluster string) (List[Backup], error) {
	return call[List[Backup]](ctx, c, http.MethodGet, apiPath("/clusters/%s/backups", cluster), nil, nil)
}

// ReadBackup downloads a backup, still encrypted, into w.
func (c *Client) ReadBackup(ctx context.Context, cluster, id string, w io.Writer) error {
	return c.download(ctx, apiPath("/clusters/%s/backups/%s", cluster, id), nil, w)
}

// Drills lists a cluster's backup drills, newest first.
func (c *Client) Drills(ctx context.Context, cluster string) (List[Drill], error) {
	return call[List[Drill]](ctx, c, http.MethodGet, apiPath("/clusters/%s/drills", cluster), nil, nil)
}

// NoteDrill reports the result of a drill to the manager.
func (c *Client) NoteDrill(ctx context.Context, cluster, backup string, d Drill) (Drill, error) {
	return call[Drill](ctx, c, http.MethodPost, apiPath("/clusters/%s/backups/%s/drills", cluster, backup), nil, d)
}

package fleet

import (
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// BackupPlan describes where a cluster's backups go, who can decrypt them, and how long they are kept.
type BackupPlan struct {
	ClusterID string `json:"-"`
	// Destination is a directory on the manager's machine, or the https://HOST/BUCKET/PREFIX of an S3-compatible storage.
	Destination string        `json:"to,omitempty"`
	Region      string        `json:"region,omitempty"`
	KeyID       string        `json:"keyID,omitempty"`
	Secret      string        `json:"secret,omitempty"`    // secret access key of the storage
	Recipient   string        `json:"recipient,omitempty"` // age or SSH public key that backups are encrypted to
	Interval    time.Duration `json:"every,omitempty"`     // 0: only on request
	Keep        int           `json:"keep,omitempty"`      // number of backups to keep; 0: all
	KeepFor     time.Duration `json:"keepFor,omitempty"`   // maximum age; 0: forever

	// KeyMadeAt is when the manager generated the key of Recipient, and KeySavedAt when its secret half was downloaded. Both are
	// zero for a key that the user brought.
	KeyMadeAt  time.Time `json:"keyMadeAt,omitzero"`
	KeySavedAt time.Time `json:"keySavedAt,omitzero"`
}

// HasUnsavedKey reports whether the manager generated the plan's key and it was never downloaded.
func (p BackupPlan) HasUnsavedKey() bool { return !p.KeyMadeAt.IsZero() && p.KeySavedAt.IsZero() }

// IsBucket reports whether destination is S3-compatible storage and not a folder.
func IsBucket(destination string) bool {
	_, _, _, _, ok := BackupPlan{Destination: destination}.ParseS3()
	return ok
}

// ParseS3 splits Destination into the parts of an S3 location. ok is false if Destination is a directory.
func (p BackupPlan) ParseS3() (host, bucket, prefix string, secure, ok bool) {
	u, err := url.Parse(p.Destination)
	if err != nil || u.Host == "" {
		return "", "", "", false, false
	}
	bucket, prefix, _ = strings.Cut(strings.Trim(u.Path, "/"), "/")
	return u.Host, bucket, prefix, u.Scheme == "https", true
}

const minBackupInterval = 5 * time.Minute

func (p BackupPlan) Validate() error {
	_, bucket, _, _, isS3 := p.ParseS3()
	switch {
	case p.Destination == "" && p.Interval == 0:
		return nil
	case isS3 && !strings.HasPrefix(p.Destination, "https://") && !strings.HasPrefix(p.Destination, "http://"), !isS3 && !filepath.IsAbs(p.Destination):
		return Errorf(Invalid, "invalid backup destination %q", p.Destination).WithHint("use a directory like /var/lib/talos-manager/backups, or a bucket like https://fsn1.your-objectstorage.com/BUCKET")
	case isS3 && bucket == "":
		return Errorf(Invalid, "%s has no bucket name", p.Destination).WithHint("use https://HOST/BUCKET or https://HOST/BUCKET/FOLDER")
	case isS3 && (p.KeyID == "" || p.Secret == ""):
		return Errorf(Invalid, "S3 storage requires an access key").WithHint("specify its ID and secret")
	case p.Recipient == "":
		return Errorf(Invalid, "backups require a recipient: a public key for encryption").WithHint("create and store a key outside the cluster, and pass its public key: age-keygen -o backups.key")
	case p.Interval != 0 && p.Interval < minBackupInterval:
		return Errorf(Invalid, "the minimum backup interval is %s", FormatDuration(minBackupInterval))
	case p.Keep < 0 || p.KeepFor < 0:
		return Errorf(Invalid, "backup retention count and age cannot be negative")
	}
	return nil
}

// Backup is the record of one backup file, written when the file was made. The file holds everything needed to restore the cluster.
type Backup struct {
	ID          string    `json:"-"`
	ClusterID   string    `json:"-"`
	At          time.Time `json:"-"`
	Name        string    `json:"name"` // of the file
	Destination string    `json:"to"`   // where the file was stored
	Source      string    `json:"source"`
	Revision    int64     `json:"revision"`            // etcd revision; higher is newer
	Members     []string  `json:"members"`             // etcd members
	Size        int64     `json:"size"`                // of the file
	Sum         string    `json:"sum"`                 // SHA-256 of the file, hex
	Recipient   string    `json:"recipient,omitempty"` // public key that the file is encrypted to; "" if an earlier release made it
	Final       bool      `json:"final,omitempty"`     // the last backup before the cluster was destroyed
}

// HasEarlierKey reports whether b is known to be encrypted to another key than the plan's.
func (b Backup) HasEarlierKey(p BackupPlan) bool {
	return b.Recipient != "" && p.Recipient != "" && b.Recipient != p.Recipient
}

// DrillResult is the outcome of a Drill.
type DrillResult string

const (
	DrillPassed     DrillResult = "passed"
	DrillNotStarted DrillResult = "not started" // the backup is complete and readable, but nothing was started from it
	DrillFailed     DrillResult = "failed"
)

func DrillResults() []DrillResult { return []DrillResult{DrillPassed, DrillNotStarted, DrillFailed} }

// Drill records the result of a restore test.
type Drill struct {
	ID        string      `json:"-"`
	ClusterID string      `json:"-"`
	At        time.Time   `json:"-"`
	BackupID  string      `json:"backup"` // the backup may have been deleted since
	Name      string      `json:"name"`   // of the backup file
	Actor     string      `json:"actor"`
	Result    DrillResult `json:"result"`
	Reason    string      `json:"why,omitempty"` // why it did not pass

	// Object counts of the restored cluster. All Secrets could be decrypted.
	Nodes      int `json:"nodes,omitempty"`
	Namespaces int `json:"namespaces,omitempty"`
	Secrets    int `json:"secrets,omitempty"`
}

// Summary describes the result for display.
func (d Drill) Summary() string {
	if d.Result == DrillPassed {
		return fmt.Sprintf("passed with %d nodes, %d namespaces and %d Secrets", d.Nodes, d.Namespaces, d.Secrets)
	}
	return string(d.Result) + ": " + d.Reason
}

// MoveFutureDatedLast moves backups dated in the future to the end of a list that is sorted newest first. They were made while a
// clock was wrong, so their age is unknown.
func MoveFutureDatedLast(all []Backup, now time.Time) []Backup {
	isFuture := func(b Backup) bool { return b.At.After(now.Add(MaxClockSkew)) }
	return slices.Concat(
		slices.DeleteFunc(slices.Clone(all), isFuture),
		slices.DeleteFunc(slices.Clone(all), func(b Backup) bool { return !isFuture(b) }),
	)
}

// BackupsToDelete returns the backups that the plan no longer keeps. Both lists must be sorted newest first. The newest backup
// is always kept, and so is the last backup that passed a drill if a later drill failed. A final backup is kept too.
func (p BackupPlan) BackupsToDelete(all []Backup, drills []Drill, now time.Time) (old []Backup) {
	all = MoveFutureDatedLast(all, now)
	lastPassedID := ""
	for i, d := range drills {
		if d.Result == DrillPassed {
			if slices.ContainsFunc(drills[:i], func(later Drill) bool { return later.Result == DrillFailed }) {
				lastPassedID = d.BackupID
			}
			break
		}
	}
	for i, b := range all {
		if i > 0 && !b.Final && b.ID != lastPassedID && (p.KeepFor > 0 && now.Sub(b.At) > p.KeepFor || p.Keep > 0 && i >= p.Keep) {
			old = append(old, b)
		}
	}
	return old
}

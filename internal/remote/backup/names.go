package backup

import (
	"context"
	"fmt"
	"regexp"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const timeInName = "20060102T150405Z"

// namePattern captures the cluster, the unique rest and the time of a FileName.
var namePattern = regexp.MustCompile(`^(.+)-((\d{8}T\d{6}Z)-\w+)\.tar\.age$`)

// FileName returns the name of a backup's file. The end of the ID separates two backups in the same second.
func FileName(cluster string, b fleet.Backup) string {
	return fmt.Sprintf("%s-%s-%s.tar.age", cluster, b.At.Format(timeInName), b.ID[max(0, len(b.ID)-5):])
}

// Find returns a cluster's backups at a plan's destination, in no order. They have only what a file listing reveals.
func Find(ctx context.Context, p fleet.BackupPlan, cluster string) ([]fleet.Backup, error) {
	dest, err := OpenDestination(p)
	if err != nil {
		return nil, err
	}
	sizes, err := dest.List(ctx, cluster+"-")
	var found []fleet.Backup
	for name, size := range sizes {
		m := namePattern.FindStringSubmatch(name)
		if m == nil || m[1] != cluster {
			continue
		}
		if at, err := time.Parse(timeInName, m[3]); err == nil {
			found = append(found, fleet.Backup{ID: m[2], At: at, Name: name, Destination: p.Destination, Size: size})
		}
	}
	return found, err
}

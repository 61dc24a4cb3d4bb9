// Package backup stores the data needed to restore a cluster outside the manager, in a folder or in S3-compatible storage. Each
// backup is one tar file, encrypted with age for a recipient whose key is kept elsewhere. The manager cannot decrypt it by
// itself.
package backup

import (
	"context"
	"errors"
	"io"
	"os"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ErrLocked means that the storage retains a file until its retention period ends.
var ErrLocked = errors.New("the file is locked")

// Destination stores backup files.
type Destination interface {
	// Put stores a file atomically, replacing any file of the same name.
	Put(ctx context.Context, name string, file *os.File, size int64) error
	// Open returns a file and its size, or fleet.NotFound.
	Open(ctx context.Context, name string) (file io.ReadCloser, size int64, err error)
	// List returns the sizes of the files whose names begin with prefix, by name.
	List(ctx context.Context, prefix string) (map[string]int64, error)
	// Remove deletes a file. A missing file is not an error. It returns ErrLocked for a retained file.
	Remove(ctx context.Context, name string) error
}

func OpenDestination(p fleet.BackupPlan) (Destination, error) {
	if host, bucket, prefix, secure, isS3 := p.ParseS3(); isS3 {
		return openS3Storage(p, host, bucket, prefix, secure)
	}
	return folder(p.Destination), nil
}

// PrepareDestination creates a plan's folder. S3 storage needs no preparation.
func PrepareDestination(p fleet.BackupPlan) error {
	if fleet.IsBucket(p.Destination) {
		return nil
	}
	return folder(p.Destination).prepare()
}

// OpenDestinationOf opens the destination that holds b. It returns fleet.Refused for S3 storage that the plan no longer uses,
// because its credentials are gone.
func OpenDestinationOf(p fleet.BackupPlan, b fleet.Backup) (Destination, error) {
	if fleet.IsBucket(b.Destination) && b.Destination != p.Destination {
		return nil, fleet.Errorf(fleet.Refused, "%s is in %s, which is no longer the backup destination", b.Name, b.Destination).WithHint("download or delete it there manually")
	}
	if b.Destination == p.Destination {
		return OpenDestination(p)
	}
	return folder(b.Destination), nil
}

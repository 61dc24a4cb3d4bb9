package app

import (
	"context"
	"io"
	"os"
	"path/filepath"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// StreamBackup writes a backup to a stream, such as stdout in a container. It writes nothing until the backup is complete and verified.
func StreamBackup(ctx context.Context, s Settings, to io.Writer) (Backup, error) {
	fail := func(err error) (Backup, error) {
		return Backup{}, fleet.Errorf(fleet.Unavailable, "write the backup: %w", err).WithHint("check free disk space and permissions")
	}
	tmpDir, err := store.NewScratchDir(s.scratchDir())
	if err != nil {
		return fail(err)
	}
	defer os.RemoveAll(tmpDir)
	b, err := CreateBackup(ctx, s, filepath.Join(tmpDir, "backup"))
	if err != nil {
		return b, err
	}
	file, err := os.Open(b.File)
	if err != nil {
		return fail(err)
	}
	defer file.Close()
	if _, err := io.Copy(to, file); err != nil {
		return fail(err)
	}
	b.File = "stdout"
	return b, nil
}

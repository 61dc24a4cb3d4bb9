package store

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// An unfinished backup or upload lives in its own scratch directory. A killed process leaves that behind, with data that may not be encrypted.

const (
	scratchPrefix     = ".backup-" // of the directory names
	scratchMarkerFile = "unfinished"
	scratchMaxIdle    = time.Hour // without a write for this long, its process is dead
)

// ScratchFile is the name of a not yet encrypted backup in a scratch directory.
const ScratchFile = "plain.db"

// NewScratchDir creates a directory for an unfinished backup or upload, which the caller must remove. It first removes abandoned ones.
func NewScratchDir(parent string) (string, error) {
	_ = RemoveAbandonedScratchDirs(parent) // the manager reports it if this fails
	folder, err := os.MkdirTemp(parent, scratchPrefix)
	if err != nil {
		return "", err
	}
	return folder, os.WriteFile(filepath.Join(folder, scratchMarkerFile), nil, 0o600)
}

// RemoveAbandonedScratchDirs removes the scratch directories of killed processes. It keeps any with a recent write.
func RemoveAbandonedScratchDirs(parent string) error {
	all, err := os.ReadDir(parent)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, folder := range all {
		path := filepath.Join(parent, folder.Name())
		if folder.IsDir() && strings.HasPrefix(folder.Name(), scratchPrefix) && isAbandonedScratchDir(path) {
			err = errors.Join(err, os.RemoveAll(path))
		}
	}
	return err
}

func isAbandonedScratchDir(folder string) bool {
	ours := false
	err := filepath.WalkDir(folder, func(_ string, file os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := file.Info()
		if err == nil && time.Since(info.ModTime()) < scratchMaxIdle {
			err = errors.New("it is in use")
		}
		ours = ours || file.Name() == scratchMarkerFile || file.Name() == ScratchFile // earlier releases wrote no marker
		return err
	})
	return err == nil && ours
}

package manage

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/image/extension"
	"github.com/talos-manager/talos-manager/internal/store"
)

// AddExtension lints and stores an own extension. archive is a tar, tar.gz or zip of its folder. It returns the warnings, also
// together with an error; if lint finds errors, the error is an *extension.LintError. Files that are stored already are not stored
// again. No node changes until an operation installs the extension.
func (m *Manager) AddExtension(ctx context.Context, actor string, archive io.Reader) (fleet.Extension, extension.Problems, error) {
	dir, err := store.NewScratchDir(cmp.Or(m.ScratchDir, os.TempDir()))
	if err != nil {
		return fleet.Extension{}, nil, scratchError(err)
	}
	defer os.RemoveAll(dir)

	files, problems, err := extension.LintArchive(archive, dir)
	if err != nil {
		return fleet.Extension{}, nil, err
	}
	warnings := problems.Warnings()
	if err := extension.NewLintError(problems); err != nil {
		return fleet.Extension{}, warnings, err
	}
	record, err := files.Record()
	if err != nil {
		return record, warnings, err
	}

	e, err := m.Store.RenewExtension(ctx, record.Digest)
	if fleet.KindOf(err) == fleet.NotFound {
		e, err = m.saveExtension(ctx, record, files, dir)
	}
	if err != nil {
		return e, warnings, err
	}
	if err := m.Store.Audit(ctx, actor, "extension.add", "extension", e.ID(), fmt.Sprintf("uploaded extension %s %s as %s", e.Name, e.Version, e.ID())); err != nil {
		return e, warnings, err
	}

	all, err := m.Store.Extensions(ctx)
	return e, append(warnings, checkVersionIsNew(e, all)...), err
}

// saveExtension packs a squashfs for each architecture in dir, and stores them.
func (m *Manager) saveExtension(ctx context.Context, e fleet.Extension, files *extension.Extension, dir string) (fleet.Extension, error) {
	images, packed := map[fleet.Architecture]io.Reader{}, int64(0)
	for _, arch := range files.Architectures {
		if err := extension.CheckDiskSpace(dir, files.Size(arch)); err != nil {
			return e, err
		}
		f, err := os.Create(filepath.Join(dir, arch+".sqsh"))
		if err != nil {
			return e, scratchError(err)
		}
		defer f.Close()
		if err := files.WriteSquashfs(ctx, f, arch); err != nil {
			return e, fmt.Errorf("pack extension %s for %s: %w", e.Name, arch, err)
		}
		size, err := f.Seek(0, io.SeekEnd)
		if err != nil {
			return e, err
		}
		images[fleet.Architecture(arch)], packed = io.NewSectionReader(f, 0, size), packed+size
	}

	if m.Store.Adapter() == store.SQLite { // on the same disk
		if err := extension.CheckDiskSpace(dir, packed); err != nil {
			return e, err
		}
	}
	return m.Store.SaveExtension(ctx, e, images)
}

func scratchError(err error) error {
	return fleet.Errorf(fleet.Unavailable, "unpack the extension: %w", err).WithHint("check the free space and permissions of the manager's data directory")
}

// checkVersionIsNew warns if an earlier upload has the same name and version, but other files.
func checkVersionIsNew(e fleet.Extension, all []fleet.Extension) extension.Problems {
	i := slices.IndexFunc(all, func(other fleet.Extension) bool {
		return other.Name == e.Name && other.Version == e.Version && other.Digest != e.Digest && !other.CreatedAt.After(e.CreatedAt)
	})
	if i < 0 {
		return nil
	}
	return extension.Problems{{
		Warning: true, File: extension.ManifestFile, Field: "metadata.version",
		Text: fmt.Sprintf("%s was already uploaded with different files, as %s", e.Version, all[i].ID()),
		Hint: "use a new version: nodes get the new files anyway, but both show the same version",
	}}
}

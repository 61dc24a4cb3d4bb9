package extension

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/extensions/services"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/image/extension/squashfs"
)

// Record describes an extension that passed Lint, without Sizes and CreatedAt. It reads all files for the digest.
func (e *Extension) Record() (fleet.Extension, error) {
	m := e.Manifest.Metadata
	record := fleet.Extension{
		Name: m.Name, Version: m.Version, Author: m.Author, Description: strings.TrimSpace(m.Description), TalosVersions: m.Compatibility.Talos.Version,
	}
	for _, s := range e.Services {
		record.Services = append(record.Services, s.ID())
		if slices.ContainsFunc(s.Depends, func(d services.Dependency) bool { return d.Configuration }) {
			record.RequiredConfigs = append(record.RequiredConfigs, s.Name)
		}
	}
	record.MinTalos, record.MinTalosReason = e.minTalos()

	var err error
	record.Digest, err = e.digest()
	return record, err
}

// digest hashes the names, modes and contents of all files. Nodes report it, so its input must never change.
func (e *Extension) digest() (string, error) {
	h := sha256.New()
	manifest, err := os.ReadFile(filepath.Join(e.dir, ManifestFile))
	if err != nil {
		return "", err
	}
	fmt.Fprintf(h, "%s\x00%d\x00%s", ManifestFile, len(manifest), manifest)

	for _, r := range e.roots {
		for _, f := range r.files {
			name := rootedFile{f, r.name}.relativePath()
			switch {
			case f.mode.IsDir():
				fmt.Fprintf(h, "%s\x00folder %o\x00", name, tarMode(f.mode))
			case f.link != "":
				fmt.Fprintf(h, "%s\x00link %s\x00", name, f.link)
			default:
				fmt.Fprintf(h, "%s\x00file %o %d\x00", name, tarMode(f.mode), f.size)
				err = e.copyContents(h, rootedFile{f, r.name})
			}
			if err != nil {
				return "", err
			}
		}
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}

// Size returns the bytes of all files for an architecture, before compression.
func (e *Extension) Size(arch string) (size int64) {
	for _, f := range e.filesForArch(arch) {
		size += f.size
	}
	return size
}

// WriteSquashfs writes the file system that a node of this architecture mounts. Its files have the same modes as in Build's images.
func (e *Extension) WriteSquashfs(ctx context.Context, w io.WriteSeeker, arch string) error {
	var files []squashfs.File
	for _, f := range e.filesForArch(arch) {
		packed := squashfs.File{Path: f.path, Mode: f.mode&^fs.ModePerm | fs.FileMode(tarMode(f.mode)).Perm(), Link: f.link, Size: f.size}
		switch {
		case f.link != "":
			packed.Mode = fs.ModeSymlink | 0o777
		case f.mode.IsRegular():
			packed.Mode &^= fs.ModeSticky
			packed.Open = func() (io.ReadCloser, error) {
				if err := ctx.Err(); err != nil {
					return nil, err
				}
				return os.Open(filepath.Join(e.dir, f.relativePath()))
			}
		}
		files = append(files, packed)
	}
	return squashfs.Write(w, files)
}

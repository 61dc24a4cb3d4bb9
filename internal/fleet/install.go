package fleet

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"time"
)

// DiskPolicy sets what an install may overwrite without asking. For any other disk, the user must confirm its serial number.
type DiskPolicy string

// The policies. Empty means the cluster's policy, or else CleanOnly.
const (
	CleanOnly DiskPolicy = "clean-only" // blank disks only
	WipeOurs  DiskPolicy = "wipe-ours"  // also the disk that our previous install of this server wrote
	WipeAll   DiskPolicy = "wipe-all"   // also anything listed on the chosen disk
)

// Check rejects an unknown policy.
func (p DiskPolicy) Check() error {
	switch p {
	case "", CleanOnly, WipeOurs, WipeAll:
		return nil
	}
	return Errorf(Invalid, "unknown disk policy %q", p).WithHint("use %s, %s or %s", CleanOnly, WipeOurs, WipeAll)
}

// BootMethod is how Talos is started on a machine for the first time.
type BootMethod string

// The methods. Empty is BootImage.
const (
	BootImage BootMethod = "image" // its image is written to the disk, and the disk is booted
	BootKexec BootMethod = "kexec" // its kernel is started from the rescue system; Talos installs itself
	BootAuto  BootMethod = "auto"  // kexec when the restart budget is low, else image
)

// Check rejects an unknown boot method.
func (b BootMethod) Check() error {
	switch b {
	case "", BootImage, BootKexec, BootAuto:
		return nil
	}
	return Errorf(Invalid, "unknown boot method %q", b).WithHint("use %s, %s or %s", BootImage, BootKexec, BootAuto)
}

// CheckImageSHA256 returns an Invalid error unless sum is 64 hex digits, or empty for unknown.
func CheckImageSHA256(sum string) error {
	if sum == "" {
		return nil
	}
	if raw, err := hex.DecodeString(sum); err != nil || len(raw) != sha256.Size {
		return Errorf(Invalid, "image SHA-256 %q is not 64 hex digits", sum).WithHint("get it with sha256sum FILE, or omit it")
	}
	return nil
}

// InstallRecord describes what our last install wrote on a server. The zero value means that there was none.
type InstallRecord struct {
	Disk      string     `json:"Disk"`   // Disk.ID
	Serial    string     `json:"Serial"` // serial number of the disk, for display
	ClusterID string     `json:"ClusterID"`
	Cluster   string     `json:"Cluster"` // the cluster's name at the time
	At        time.Time  `json:"At"`
	Boot      BootMethod `json:"Boot"` // BootKexec if Talos installed itself, to the disk in its config
	// Selector is Facts.DiskSelector at the time of the install. Earlier releases recorded none.
	Selector string `json:"Selector,omitempty"`
}

// CurrentFacts returns the server's facts, adjusted for an install that ran after they were read. The install disk is shown as
// holding Talos, and the other disks are marked Stale.
func (s *Server) CurrentFacts() Facts {
	f := s.Facts
	if f.At.IsZero() || !f.At.Before(s.Installed.At) {
		return f
	}
	f.Disks = slices.Clone(f.Disks)
	for i, d := range f.Disks {
		if !f.IsInstalledDisk(s.Installed, d) {
			f.Disks[i].Stale = true
			continue
		}
		previous := f.Disks[i]
		f.Arrays = slices.DeleteFunc(slices.Clone(f.Arrays), func(a Array) bool { return slices.ContainsFunc(a.Members, previous.hasDevice) })
		d.Partitions, d.Signatures, d.BootCode = nil, []string{"gpt"}, false
		d.Talos = &ExistingTalos{Cluster: s.Installed.Cluster}
		d.Contents = []string{"data from the previous install"}
		f.Disks[i] = d
	}
	return f
}

// IsInstalledDisk reports whether install wrote d. A disk without an ID qualifies only if it is the only such disk.
func (f *Facts) IsInstalledDisk(install InstallRecord, d Disk) bool {
	if install.Disk != "" || install.At.IsZero() || d.ID() != "" {
		return d.MatchesID(install.Disk)
	}
	withoutID := slices.DeleteFunc(slices.Clone(f.Disks), func(d Disk) bool { return d.ID() != "" || d.SizeBytes < MinDiskBytes })
	return len(withoutID) == 1 && withoutID[0].Name == d.Name
}

// NodeUUID returns the UUID that Talos reports: the override that we wrote to META, if any, or else the board's.
func (s *Server) NodeUUID() string {
	if s.UUIDOverride != "" {
		return s.UUIDOverride
	}
	return s.Facts.UUID
}

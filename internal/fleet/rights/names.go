package rights

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
)

// Names are unique across clusters, so "this name is taken" would reveal a record that the caller may not see. For a caller with
// a role in some clusters only, the result of a request must not depend on such names.

// maxNameLength is that of a DNS label.
const maxNameLength = 63

// SeesAllNames reports whether the caller has a role everywhere.
func SeesAllNames(ctx context.Context) bool { return May(ctx, Level{Role: Reader}, Everywhere) }

// CheckRename refuses a new name from a caller who cannot see the names that it may clash with.
func CheckRename(ctx context.Context, from, to string) error {
	if from == to {
		return nil
	}
	return Check(ctx, Level{Role: Reader})
}

// ScopedName returns the stored form of a name that the caller chose. Unless the caller sees all names, it ends in a suffix derived
// from the owning cluster or user, so it can clash only with records of the same owner.
func ScopedName(ctx context.Context, name, ownerID string) string {
	if SeesAllNames(ctx) {
		return name
	}
	name, suffix := UnscopedName(name, ownerID), nameSuffix(ownerID)
	return name[:min(len(name), maxNameLength-len(suffix))] + suffix
}

// UnscopedName removes the suffix that ScopedName adds.
func UnscopedName(name, ownerID string) string { return strings.TrimSuffix(name, nameSuffix(ownerID)) }

func nameSuffix(ownerID string) string {
	sum := sha256.Sum256([]byte(ownerID))
	return fmt.Sprintf("-%x", sum[:3])
}

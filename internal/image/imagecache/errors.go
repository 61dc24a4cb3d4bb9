package imagecache

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"syscall"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// String returns the source URL in a form that is safe to display.
func (r imageRef) String() string { return fleet.RedactURL(r.source) }

// sourceError explains why reading from the source failed. Errors of the local disk pass through unchanged.
func (d *download) sourceError(ctx context.Context, err error) error {
	if e, ok := errors.AsType[*fleet.Error](err); ok {
		return e
	}
	if errors.Is(err, errChanged) {
		return err
	}
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	return unreachableError(d.ref, err)
}

func unreachableError(ref imageRef, err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok { // its text contains the full URL
		err = e.Err
	}
	return fleet.Errorf(fleet.Unavailable, "fetch image %s: %w", ref, err).WithHint("check that the manager can reach it, or try again later")
}

func statusError(ref imageRef, resp *http.Response) error {
	kind, hint := fleet.Unavailable, "try again later"
	switch code := resp.StatusCode; {
	case code == http.StatusNotFound || code == http.StatusGone:
		kind, hint = fleet.NotFound, "check the URL; for an Image Factory, the Talos version and schematic"
	case code == http.StatusUnauthorized || code == http.StatusForbidden:
		kind, hint = fleet.Forbidden, "the server requires authentication: use https://USER:PASSWORD@…"
	case code == http.StatusTooManyRequests || code == http.StatusRequestTimeout:
	case code < http.StatusInternalServerError:
		kind, hint = fleet.Invalid, "check the URL"
	}
	return fleet.Errorf(kind, "fetch image %s: the server returned %s", ref, resp.Status).WithHint("%s", hint)
}

// diskError wraps a failure of the local disk, which an immediate retry does not fix. It returns nil for nil.
func (d *download) diskError(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return d.cache.diskFullError(d.ref, d.offset, d.meta.Size)
	}
	return fleet.Errorf(fleet.Internal, "cache image %s: %w", d.ref, err).WithHint("check %s on the manager's host", d.cache.Dir)
}

func (c *Cache) diskFullError(ref imageRef, n, size int64) error {
	return fleet.Errorf(fleet.Exhausted, "no space left in %s for image %s: %s of %s downloaded", c.Dir, ref, formatBytes(n), formatBytes(size)).
		WithHint("free up disk space, or %s", c.BypassHint)
}

// reservedSpaceError reports that the disk is not full, but its remaining space is reserved.
func (c *Cache) reservedSpaceError(ref imageRef, size int64) error {
	return fleet.Errorf(fleet.Exhausted, "no space left in %s for image %s: it needs %s, and %s are reserved for the database, backups and logs",
		c.Dir, ref, formatBytes(size), formatBytes(minFreeBytes)).
		WithHint("free up disk space, or %s", c.BypassHint)
}

func (c *Cache) tooLargeError(ref imageRef, size int64) error {
	return fleet.Errorf(fleet.Exhausted, "image %s does not fit: its size is %s, and the cache limit is %s", ref, formatBytes(size), formatBytes(c.MaxBytes)).
		WithHint("increase the %s setting, or %s", c.SizeSetting, c.BypassHint)
}

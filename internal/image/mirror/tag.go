package mirror

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/opencontainers/go-digest"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	tagTTL            = time.Minute // many nodes pull the same tag at once
	lookupTimeout     = 20 * time.Second
	revalidateTimeout = 5 * time.Second // applies if there is a cached answer to fall back on
)

// resolveTag returns the descriptor that a tag points to. It uses HEAD requests, which count less against Docker Hub's rate
// limit than fetching manifests.
func (repo upstreamRepo) resolveTag(ctx context.Context, tag string) (v1.Descriptor, error) {
	return repo.cachedLookup(ctx, tag, repo.fetchTag)
}

// cachedLookup returns the registry's current answer for a tag, or the last one if the registry is unavailable. An image's
// referrers are cached like a tag, under its digest.
func (repo upstreamRepo) cachedLookup(ctx context.Context, tag string, fetch func(context.Context, string) (v1.Descriptor, error)) (v1.Descriptor, error) {
	m := repo.upstream.mirror
	return m.catalog.resolveOnce(repo.String()+":"+tag, func() (v1.Descriptor, error) {
		cached, checkedAt := m.catalog.lookupTag(repo.String(), tag, m.Now())
		if cached.Digest != "" && m.Now().Sub(checkedAt) < tagTTL {
			return cached, nil
		}
		timeout := lookupTimeout
		if cached.Digest != "" {
			timeout = revalidateTimeout
		}
		// Other callers share this result, so the first caller must not be able to cancel it.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
		defer cancel()
		current, err := fetch(ctx, tag)
		switch kind := fleet.KindOf(err); {
		case err == nil:
			m.catalog.storeTag(repo.String(), tag, current, m.Now())
			return current, nil
		case cached.Digest == "" || kind == fleet.NotFound || kind == fleet.Forbidden:
			return current, err
		}
		m.Log.Info("a registry is unreachable; serving the tag's cached image", "image", repo.String()+":"+tag, "since", checkedAt, "error", err)
		return cached, nil
	})
}

func (repo upstreamRepo) fetchTag(ctx context.Context, tag string) (v1.Descriptor, error) {
	t, err := repo.upstream.authTransport(ctx, repo.name)
	if err != nil {
		return v1.Descriptor{}, repo.classifyError(err)
	}
	ref := repo.upstream.host.Repo(repo.name).Tag(tag)
	got, err := remote.Head(ref, remote.WithContext(ctx), remote.WithTransport(t))
	if err != nil { // some registries only support GET
		var full *remote.Descriptor
		if full, err = remote.Get(ref, remote.WithContext(ctx), remote.WithTransport(t)); err != nil {
			return v1.Descriptor{}, repo.classifyError(err)
		}
		got = &full.Descriptor
	}
	return v1.Descriptor{MediaType: string(got.MediaType), Size: got.Size, Digest: digest.Digest(got.Digest.String())}, nil
}

func (repo upstreamRepo) listTags(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	t, err := repo.upstream.authTransport(ctx, repo.name)
	if err != nil {
		return nil, repo.classifyError(err)
	}
	all, err := remote.List(repo.upstream.host.Repo(repo.name), remote.WithContext(ctx), remote.WithTransport(t))
	if err != nil {
		return nil, repo.classifyError(err)
	}
	return all, nil
}

// classifyError converts an error of the registry to a fleet error of the matching kind.
func (repo upstreamRepo) classifyError(err error) error {
	httpErr, ok := errors.AsType[*transport.Error](err)
	switch {
	case !ok:
		return fleet.Errorf(fleet.Unavailable, "%s is unreachable: %w", repo.upstream.Name, err)
	case httpErr.StatusCode == http.StatusNotFound:
		return fleet.Errorf(fleet.NotFound, "not found in %s", repo.upstream.Name)
	case httpErr.StatusCode == http.StatusUnauthorized || httpErr.StatusCode == http.StatusForbidden:
		return fleet.Errorf(fleet.Forbidden, "%s requires credentials, or rejected them: see the mirror-logins setting", repo.upstream.Name)
	case httpErr.StatusCode == http.StatusTooManyRequests:
		return fleet.Errorf(fleet.Unavailable, "%s is rate limiting requests: credentials in the mirror-logins setting may raise the limit", repo.upstream.Name)
	}
	return fleet.Errorf(fleet.Unavailable, "%s returned %d %s", repo.upstream.Name, httpErr.StatusCode, http.StatusText(httpErr.StatusCode))
}

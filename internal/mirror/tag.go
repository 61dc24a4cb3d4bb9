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
func (i upstreamRepo) resolveTag(ctx context.Context, tag string) (v1.Descriptor, error) {
	return i.cachedLookup(ctx, tag, i.fetchTag)
}

// cachedLookup returns the registry's current answer for a tag, or the last one if the registry is unavailable. An image's
// referrers are cached like a tag, under its digest.
func (i upstreamRepo) cachedLookup(ctx context.Context, tag string, fetch func(context.Context, string) (v1.Descriptor, error)) (v1.Descriptor, error) {
	m := i.upstream.mirror
	return m.catalog.resolveOnce(i.String()+":"+tag, func() (v1.Descriptor, error) {
		known, checkedAt := m.catalog.lookupTag(i.String(), tag, m.Now())
		if known.Digest != "" && m.Now().Sub(checkedAt) < tagTTL {
			return known, nil
		}
		wait := lookupTimeout
		if known.Digest != "" {
			wait = revalidateTimeout
		}
		// Other callers share this result, so the first caller must not be able to cancel it.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wait)
		defer cancel()
		current, err := fetch(ctx, tag)
		switch kind := fleet.KindOf(err); {
		case err == nil:
			m.catalog.storeTag(i.String(), tag, current, m.Now())
			return current, nil
		case known.Digest == "" || kind == fleet.NotFound || kind == fleet.Forbidden:
			return current, err
		}
		m.Log.Info("a registry does not answer: a tag means what it meant last", "image", i.String()+":"+tag, "since", checkedAt, "error", err)
		return known, nil
	})
}

func (i upstreamRepo) fetchTag(ctx context.Context, tag string) (v1.Descriptor, error) {
	t, err := i.upstream.authTransport(ctx, i.name)
	if err != nil {
		return v1.Descriptor{}, i.classifyError(err)
	}
	ref := i.upstream.host.Repo(i.name).Tag(tag)
	got, err := remote.Head(ref, remote.WithContext(ctx), remote.WithTransport(t))
	if err != nil { // some registries only support GET
		var whole *remote.Descriptor
		if whole, err = remote.Get(ref, remote.WithContext(ctx), remote.WithTransport(t)); err != nil {
			return v1.Descriptor{}, i.classifyError(err)
		}
		got = &whole.Descriptor
	}
	return v1.Descriptor{MediaType: string(got.MediaType), Size: got.Size, Digest: digest.Digest(got.Digest.String())}, nil
}

func (i upstreamRepo) listTags(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	t, err := i.upstream.authTransport(ctx, i.name)
	if err != nil {
		return nil, i.classifyError(err)
	}
	all, err := remote.List(i.upstream.host.Repo(i.name), remote.WithContext(ctx), remote.WithTransport(t))
	if err != nil {
		return nil, i.classifyError(err)
	}
	return all, nil
}

// classifyError converts an error of the registry to a fleet error of the matching kind.
func (i upstreamRepo) classifyError(err error) error {
	httpErr, ok := errors.AsType[*transport.Error](err)
	switch {
	case !ok:
		return fleet.Errorf(fleet.Unavailable, "%s does not answer: %w", i.upstream.Name, err)
	case httpErr.StatusCode == http.StatusNotFound:
		return fleet.Errorf(fleet.NotFound, "%s does not have it", i.upstream.Name)
	case httpErr.StatusCode == http.StatusUnauthorized || httpErr.StatusCode == http.StatusForbidden:
		return fleet.Errorf(fleet.Forbidden, "%s does not give it without a login, or to this one: see the setting mirror-logins", i.upstream.Name)
	case httpErr.StatusCode == http.StatusTooManyRequests:
		return fleet.Errorf(fleet.Unavailable, "%s was asked too often: a login in the setting mirror-logins may have more", i.upstream.Name)
	}
	return fleet.Errorf(fleet.Unavailable, "%s answers %d %s", i.upstream.Name, httpErr.StatusCode, http.StatusText(httpErr.StatusCode))
}

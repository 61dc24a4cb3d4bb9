package mirror

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"
)

var nextPageLink = regexp.MustCompile(`<([^>]+)>;\s*rel="?next`)

const maxReferrerPages = 20

// serveReferrers lists the signatures and other manifests that refer to an image. Talos asks for them first when it verifies
// an image (internal/pkg/containers/image/verify/internal/cosign/cosign.go).
func (repo upstreamRepo) serveReferrers(w http.ResponseWriter, r *http.Request, subject string) {
	cached, err := repo.cachedLookup(r.Context(), subject, repo.fetchReferrers)
	all := []v1.Descriptor{}
	if err == nil {
		err = json.Unmarshal(cached.Data, &all)
	}
	if err != nil { // after a 404, clients try the tag sha256-HEX
		writeUpstreamError(w, err, "NOT_FOUND")
		return
	}

	if types := r.URL.Query()["artifactType"]; len(types) > 0 {
		all = slices.DeleteFunc(all, func(d v1.Descriptor) bool { return !slices.Contains(types, d.ArtifactType) })
		w.Header().Set("OCI-Filters-Applied", "artifactType")
	}
	text, _ := json.Marshal(v1.Index{Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: v1.MediaTypeImageIndex, Manifests: all})
	w.Header().Set("Content-Type", v1.MediaTypeImageIndex)
	w.Write(text)
}

// fetchReferrers fetches all pages of the list, because containerd reads only one. The list is in the result's Data.
func (repo upstreamRepo) fetchReferrers(ctx context.Context, subject string) (v1.Descriptor, error) {
	t, err := repo.upstream.authTransport(ctx, repo.name)
	if err != nil {
		return v1.Descriptor{}, repo.classifyError(err)
	}

	all := []v1.Descriptor{}
	for pageURL, pages := repo.contentURL("referrers", digest.Digest(subject)), 0; pageURL != "" && pages < maxReferrerPages; pages++ {
		var page []v1.Descriptor
		if page, pageURL, err = fetchReferrersPage(ctx, &http.Client{Transport: t}, pageURL); err != nil {
			return v1.Descriptor{}, repo.classifyError(err)
		}
		all = append(all, page...)
	}
	text, err := json.Marshal(all)
	return v1.Descriptor{Digest: digest.FromBytes(text), Data: text}, err
}

// fetchReferrersPage returns one page and the URL of the next, or "" after the last.
func fetchReferrersPage(ctx context.Context, client *http.Client, pageURL string) (page []v1.Descriptor, next string, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, pageURL, nil)
	if err != nil {
		return nil, "", err
	}
	r.Header.Set("Accept", v1.MediaTypeImageIndex)
	resp, err := client.Do(r)
	if err != nil {
		return nil, "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusBadRequest || resp.StatusCode == http.StatusNotAcceptable { // some registries respond this way to an unknown route
		resp.StatusCode = http.StatusNotFound
	}
	if err := transport.CheckError(resp, http.StatusOK); err != nil {
		return nil, "", err
	}

	var index v1.Index
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxManifestSize)).Decode(&index); err != nil {
		return nil, "", fmt.Errorf("read referrers: %w", err)
	}
	link := nextPageLink.FindStringSubmatch(resp.Header.Get("Link"))
	if link == nil {
		return index.Manifests, "", nil
	}
	nextURL, err := resp.Request.URL.Parse(link[1])
	if err != nil {
		return nil, "", err
	}
	// The link points at the host that answered. Only a redirect gets a token for that host, so request the next page from the registry.
	r.URL.RawQuery = nextURL.RawQuery
	return index.Manifests, r.URL.String(), nil
}

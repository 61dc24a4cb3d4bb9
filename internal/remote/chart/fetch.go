// Package chart downloads Helm charts, and renders them with Helm's template engine. It never contacts a cluster and
// keeps no release records, so it refuses charts that need more of Helm: hooks and CRDs.
package chart

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/publicnet"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
)

// docs/reference/limits.md lists these for users.
const (
	maxIndexBytes   = 16 << 20
	maxArchiveBytes = 4 << 20
	fetchTimeout    = 20 * time.Second
)

const (
	useOtherTool = "install the chart with Helm, Flux or Argo CD"
	checkURLHint = "check the repository's URL: use the same as for helm repo add. Also check CHART_MIRROR, if set"
)

// Client fetches and renders charts.
type Client struct {
	mirror  string
	trusted *http.Client  // for the mirror and the built-in repositories
	guarded *http.Client  // for repositories that users name
	workers chan struct{} // see Isolate
}

// New returns a client that connects through t, whose DialContext must be set. If mirror is not empty, it replaces
// the repositories of the built-in add-ons.
func New(mirror string, t *http.Transport) *Client {
	guarded := t.Clone()
	guarded.Proxy = nil // a proxy would resolve the name, and bypass the guard
	guarded.DisableKeepAlives = true
	guarded.DialContext = publicnet.Dialer{Dial: t.DialContext}.DialContext
	return &Client{
		mirror:  mirror,
		trusted: &http.Client{Transport: t, CheckRedirect: checkRedirect},
		guarded: &http.Client{Transport: guarded, CheckRedirect: checkRedirect},
	}
}

func checkRedirect(r *http.Request, via []*http.Request) error {
	if len(via) >= 10 {
		return errors.New("too many redirects")
	}
	if via[0].URL.Scheme == "https" && r.URL.Scheme != "https" {
		return errors.New("it redirects from https to http")
	}
	return nil
}

// Archive is a packaged chart.
type Archive struct {
	Version string // as the repository spells it
	Digest  string // SHA-256 of Data, in hex
	Data    []byte
}

// CheckRepository validates a repository URL without contacting it. Its errors never quote the URL.
func CheckRepository(repository string) error {
	u, err := url.Parse(repository)
	switch {
	case err == nil && u.Scheme == "oci":
		return fleet.Errorf(fleet.Invalid, "OCI chart repositories are not supported").
			WithHint("use an https repository with an index.yaml, or %s", useOtherTool)
	case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https":
		return fleet.Errorf(fleet.Invalid, "the chart repository is not an http or https URL").
			WithHint("use a URL like https://charts.example.com")
	case u.User != nil || u.RawQuery != "" || u.Fragment != "":
		return fleet.Errorf(fleet.Invalid, "the chart repository's URL must not contain a login, query or fragment").
			WithHint("remove it, because other users can read the URL")
	}
	return nil
}

// Fetch downloads a chart and verifies it against the repository's index. An empty version means the newest stable one.
func (c *Client) Fetch(ctx context.Context, source client.AddonSource) (Archive, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	indexURL, via, err := c.locateIndex(source.Repository)
	if err != nil {
		return Archive{}, err
	}
	index, err := download(ctx, via, indexURL, maxIndexBytes)
	if err != nil {
		return Archive{}, err
	}
	found, err := findEntry(index, indexURL, source)
	if err != nil {
		return Archive{}, err
	}
	data, err := download(ctx, via, found.url, maxArchiveBytes)
	if err != nil {
		return Archive{}, err
	}

	sum := sha256.Sum256(data)
	digest := hex.EncodeToString(sum[:])
	if digest != found.digest {
		return Archive{}, fleet.Errorf(fleet.Refused, "chart %s %s does not match the digest in %s",
			source.Chart, found.version, fleet.RedactURL(indexURL.String())).
			WithHint("the archive is damaged or was replaced: try again, or choose another version")
	}
	return Archive{Version: found.version, Digest: digest, Data: data}, nil
}

// locateIndex returns the URL of a repository's index, and the client that may download from the repository.
func (c *Client) locateIndex(repository string) (*url.URL, *http.Client, error) {
	if err := CheckRepository(repository); err != nil {
		return nil, nil, err
	}
	repository = strings.TrimRight(repository, "/")
	via := c.guarded
	if addon.IsBuiltinRepository(repository) || repository == fleet.RedactURL(c.mirror) {
		repository, via = cmp.Or(c.mirror, repository), c.trusted
	}
	index, err := url.Parse(repository + "/index.yaml")
	return index, via, err
}

func download(ctx context.Context, via *http.Client, from *url.URL, limit int64) ([]byte, error) {
	shown := fleet.RedactURL(from.String())
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, from.String(), nil)
	if err != nil {
		return nil, downloadError(shown, err)
	}
	request.Header.Set("User-Agent", "talos-manager")
	response, err := via.Do(request)
	if err != nil {
		return nil, downloadError(shown, err)
	}
	defer response.Body.Close()

	switch status := response.StatusCode; {
	case status >= http.StatusInternalServerError, status == http.StatusTooManyRequests:
		return nil, downloadError(shown, fmt.Errorf("HTTP status %d", status))
	case status != http.StatusOK:
		return nil, fleet.Errorf(fleet.Invalid, "the chart repository answered HTTP status %d for %s", status, shown).
			WithHint(checkURLHint)
	}
	data, err := io.ReadAll(io.LimitReader(response.Body, limit+1))
	if err != nil {
		return nil, downloadError(shown, err)
	}
	if int64(len(data)) > limit {
		return nil, fleet.Errorf(fleet.Invalid, "%s is larger than %d MiB", shown, limit>>20).WithHint(useOtherTool)
	}
	return data, nil
}

func downloadError(shown string, err error) error {
	if errors.Is(err, publicnet.ErrPrivate) {
		return fleet.Errorf(fleet.Refused, "%s leads to a private network", shown).
			WithHint("use a public chart repository, or the one in the manager's CHART_MIRROR setting")
	}
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		err = urlErr.Err // the URL of a redirect may hold a key
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = errors.New("timed out")
	}
	return fleet.Errorf(fleet.Unavailable, "the chart repository is unreachable: %s: %w", shown, err).
		WithHint("try again later, or set the manager's CHART_MIRROR to a repository that it can reach")
}

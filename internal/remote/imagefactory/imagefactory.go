// Package imagefactory is a client of the Talos Image Factory: schematics (what an image contains), versions, extensions, and
// the names of images and installers. It wraps the factory's own Go client. It computes schematic IDs as the factory does, so
// they are known without a request.
//
// Schematics are public: anyone who knows an ID can read its contents. This package therefore refuses to upload a schematic that
// appears to contain a secret.
package imagefactory

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/siderolabs/image-factory/pkg/client"
	"github.com/siderolabs/talos/pkg/machinery/imager/quirks"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// DefaultURL is the public factory of Sidero Labs.
const DefaultURL = "https://factory.talos.dev"

// Client talks to one image factory.
type Client struct {
	base *url.URL
	http *http.Client
	api  *client.Client

	listCache listCache
	images    imageVersionCache
}

// New returns a client without connecting. An empty baseURL means DefaultURL. A nil httpClient means a client with a one-minute timeout.
func New(baseURL string, httpClient *http.Client) (*Client, error) {
	if baseURL == "" {
		baseURL = DefaultURL
	}
	base, err := url.Parse(strings.TrimRight(baseURL, "/"))
	if err != nil || base.Host == "" || (base.Scheme != "http" && base.Scheme != "https") {
		return nil, fleet.Errorf(fleet.Invalid, "image factory: invalid URL %q", baseURL).
			WithHint("use a URL like %s", DefaultURL)
	}
	if httpClient == nil {
		httpClient = &http.Client{Timeout: time.Minute}
	}
	api, err := client.New(base.String(), client.WithClient(*httpClient))
	if err != nil {
		return nil, err
	}
	return &Client{base: base, http: httpClient, api: api}, nil
}

// CreateSchematic uploads a schematic and returns its ID. The factory may already have it.
func (c *Client) CreateSchematic(ctx context.Context, yaml string) (string, error) {
	d, err := parseDocument(yaml)
	if err != nil {
		return "", err
	}
	if err := d.checkNoSecrets(); err != nil {
		return "", err
	}

	want, err := d.id()
	if err != nil {
		return "", err
	}
	text, err := d.canonicalYAML()
	if err != nil {
		return "", err
	}

	respBody, err := c.doRequest(ctx, http.MethodPost, c.base.JoinPath("schematics"), text)
	var created struct {
		ID string `json:"id"`
	}
	if err == nil {
		err = json.Unmarshal(respBody, &created)
	}

	if err != nil {
		return "", c.wrapError(ctx, err, "create a schematic")
	}
	if created.ID != want { // installer names are built from the ID that we compute
		return "", fleet.Errorf(fleet.Internal, "image factory: expected schematic ID %s, got %q", want, created.ID).
			WithHint("the factory is newer than this talos-manager, or %s is not an Image Factory", c.base)
	}
	return created.ID, nil
}

// Schematic fetches a schematic as YAML.
func (c *Client) Schematic(ctx context.Context, id string) (string, error) {
	if err := checkSchematicID(id); err != nil {
		return "", err
	}
	respBody, err := c.doRequest(ctx, http.MethodGet, c.base.JoinPath("schematics", id), nil)
	if err == nil {
		_, err = parseDocument(string(respBody))
	}
	return string(respBody), c.wrapError(ctx, err, "read schematic %s", id)
}

// doRequest calls the factory directly, because its own client only knows an older form of the schematics API.
func (c *Client) doRequest(ctx context.Context, method string, target *url.URL, body []byte) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, target.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/yaml")
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	respBody, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err == nil && resp.StatusCode >= http.StatusBadRequest {
		err = &client.HTTPError{Code: resp.StatusCode, Message: strings.TrimSpace(string(respBody))}
	}
	return respBody, err
}

// ImageURL returns the URL of the raw disk image. platform is metal or hcloud, arch is amd64 or arm64. Talos 1.8 and later use
// zstd, earlier versions xz (talos pkg/machinery/imager/quirks).
func (c *Client) ImageURL(schematicID, version, platform, arch string) string {
	format := "raw.xz"
	if quirks.New(version).UseZSTDCompression() {
		format = "raw.zst"
	}
	return c.base.JoinPath("image", schematicID, versionTag(version), fmt.Sprintf("%s-%s.%s", platform, arch, format)).String()
}

// InstallerImage returns the OCI image to install or upgrade from. Since Talos 1.10 there is one per platform. A cloud server
// upgraded with the metal image would boot as the wrong platform.
func (c *Client) InstallerImage(schematicID, version, platform string) string {
	name := "installer"
	if quirks.New(version).SupportsUnifiedInstaller() {
		name = platform + "-installer"
	}
	return fmt.Sprintf("%s/%s/%s:%s", c.base.Host, name, schematicID, versionTag(version))
}

// CheckImage checks that an image exists, before a disk is wiped for it. It returns the compressed size in bytes, or -1 if
// unknown. The call takes a minute or two if the factory has to build the image first.
func (c *Client) CheckImage(ctx context.Context, imageURL string) (int64, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, imageURL, nil)
	if err != nil {
		return 0, fleet.Errorf(fleet.Invalid, "invalid image URL %s", fleet.RedactURL(imageURL)) // err contains the full URL
	}
	resp, err := c.http.Do(req)
	if e, ok := errors.AsType[*url.Error](err); ok { // its text contains the full URL
		err = e.Err
	}
	if err != nil {
		return 0, c.wrapError(ctx, err, "look up image %s", fleet.RedactURL(imageURL))
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		err = &client.HTTPError{Code: resp.StatusCode, Message: http.StatusText(resp.StatusCode)}
		return 0, c.wrapError(ctx, err, "look up image %s", fleet.RedactURL(imageURL))
	}
	return resp.ContentLength, nil
}

// wrapError adds a kind and a hint to an error of the factory's client. It returns nil for nil.
func (c *Client) wrapError(ctx context.Context, err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	action := "image factory: " + fmt.Sprintf(format, args...)
	if ctx.Err() != nil {
		return fmt.Errorf("%s: %w", action, context.Cause(ctx))
	}

	kind, hint := fleet.Unavailable, fmt.Sprintf("check that %s is reachable, or try again later", c.base)
	if client.IsInvalidSchematicError(err) { // any 400
		kind, hint = fleet.Invalid, "fix the schematic; available extensions vary by Talos version"
	}
	if e, ok := errors.AsType[*client.HTTPError](err); ok {
		switch e.Code {
		case http.StatusNotFound:
			kind, hint = fleet.NotFound, "check the Talos version, and that the schematic was created at "+c.base.String()
		case http.StatusUnauthorized, http.StatusForbidden:
			kind, hint = fleet.Forbidden, "the factory requires credentials, and talos-manager has none"
		case http.StatusBadRequest:
			kind, hint = fleet.Invalid, "fix the schematic; extensions vary by Talos version, and supported fields by factory"
		case http.StatusPaymentRequired, http.StatusMethodNotAllowed:
			kind, hint = fleet.Invalid, "the factory does not support this"
		}
	}

	code := fleet.CodeImage
	if kind == fleet.Unavailable {
		code = fleet.CodeImageUnreachable
	}
	return &fleet.Error{Kind: kind, Text: action, Hint: hint, Err: err, Cause: fleet.Cause{Code: code}}
}

// checkVersion rejects a malformed version, for which the factory would respond with status 500.
func checkVersion(version string) error {
	if quirks.New(version).Version() != nil {
		return nil
	}
	return fleet.Errorf(fleet.Invalid, "%q is not a Talos version", version).WithHint("use a version like v1.14.1")
}

// checkSchematicID checks that id is a SHA-256 in hex.
func checkSchematicID(id string) error {
	if len(id) == 64 && strings.Trim(id, "0123456789abcdef") == "" {
		return nil
	}
	return fleet.Errorf(fleet.Invalid, "%q is not a schematic ID", id)
}

// versionTag returns version with a leading v.
func versionTag(version string) string { return "v" + strings.TrimPrefix(version, "v") }

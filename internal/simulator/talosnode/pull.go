package talosnode

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/talos-manager/talos-manager/internal/simulator/installerimage"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

var (
	errImageNotFound         = errors.New("not found")
	factoryRepositoryPattern = regexp.MustCompile(`^([a-z]+-)?installer(-secureboot)?/[0-9a-f]{64}$`)
)

// downloadImage pulls an image from a registry in the world or on this host. For any other registry, and for the factory's
// installers, it returns nil: the name of such an image says all that a simulated node needs.
func (n *node) downloadImage(ctx context.Context, ref string) (*installerimage.Image, error) {
	host, repository, reference := splitImageRef(ref)
	if factoryRepositoryPattern.MatchString(repository) || !n.isLocalRegistry(host) {
		return nil, nil
	}

	var err error
	for _, endpoint := range n.registryEndpoints(host) {
		image, endpointErr := n.downloadFrom(ctx, endpoint, repository, reference)
		if endpointErr == nil {
			return image, nil
		}
		if err == nil { // containerd reports the first endpoint's error
			err = endpointErr
		}
	}
	if err == nil || errors.Is(err, errImageNotFound) {
		return nil, status.Errorf(codes.NotFound, "error pulling image: failed to pull image %q: failed to resolve reference %q: %s: not found", ref, ref, ref)
	}
	return nil, fmt.Errorf("failed to pull image %q: %w", ref, err)
}

// splitImageRef returns the parts of HOST/REPOSITORY:TAG. A digest wins over a tag.
func splitImageRef(ref string) (host, repository, reference string) {
	host, rest, _ := strings.Cut(ref, "/")
	rest, digest, _ := strings.Cut(rest, "@")
	repository, tag, _ := strings.Cut(rest, ":")
	return host, repository, cmp.Or(digest, tag, "latest")
}

func (n *node) isLocalRegistry(host string) bool {
	u := url.URL{Host: host}
	ip, _ := netip.ParseAddr(u.Hostname())
	return ip.IsLoopback() || u.Hostname() == "localhost" || n.world.Net.Contains(net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443")))
}

// registryEndpoints returns the URLs to try for a registry. Without a mirror Talos uses HTTPS, even for localhost (talos
// internal/pkg/containers/image/resolver.go).
func (n *node) registryEndpoints(host string) (urls []string) {
	direct := "https://" + host + "/v2"
	cfg := n.config()
	if cfg == nil {
		return []string{direct}
	}
	mirrors := cfg.RegistryMirrorConfigs()
	mirror, ok := mirrors[host]
	if !ok {
		if mirror, ok = mirrors["*"]; !ok {
			return []string{direct}
		}
	}

	for _, e := range mirror.Endpoints() {
		base := strings.TrimSuffix(e.Endpoint(), "/")
		if !e.OverridePath() && !strings.HasSuffix(base, "/v2") {
			base += "/v2"
		}
		urls = append(urls, base)
	}
	if mirror.SkipFallback() {
		return urls
	}
	return append(urls, direct)
}

// isBlockedAtRegistry reports whether the Kubernetes registry refuses the node's address, and the node has no mirror for it.
func (n *node) isBlockedAtRegistry() bool {
	isMirror := func(endpoint string) bool { return endpoint != "https://"+world.KubernetesRegistry+"/v2" }
	return n.world.IsBlockedAtRegistry(n.machine.IPv4) && !slices.ContainsFunc(n.registryEndpoints(world.KubernetesRegistry), isMirror)
}

func (n *node) downloadFrom(ctx context.Context, endpoint, repository, reference string) (*installerimage.Image, error) {
	base, err := url.Parse(endpoint)
	if err != nil {
		return nil, err
	}
	if !n.isLocalRegistry(base.Host) {
		return nil, errImageNotFound
	}
	transport := &http.Transport{DialContext: n.dial, TLSClientConfig: n.registryTLSConfig(base.Host)}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: transport}

	data, mediaType, err := getFromRegistry(ctx, client, base.JoinPath(repository, "manifests", reference))
	if err != nil {
		return nil, err
	}
	root := v1.Descriptor{MediaType: mediaType, Size: int64(len(data))}
	if root.Digest, err = v1.NewHash(reference); err != nil {
		root.Digest, _, _ = v1.SHA256(bytes.NewReader(data)) // reading memory cannot fail
	}
	return installerimage.Unpack(root, func(d v1.Descriptor) ([]byte, error) {
		kind := "blobs"
		if d.MediaType.IsImage() || d.MediaType.IsIndex() {
			kind = "manifests"
		}
		data, _, err := getFromRegistry(ctx, client, base.JoinPath(repository, kind, d.Digest.String()))
		return data, err
	}, n.bootInfo.Arch)
}

// registryTLSConfig returns the machine config's TLS settings for a registry, or nil.
func (n *node) registryTLSConfig(host string) *tls.Config {
	cfg := n.config()
	if cfg == nil {
		return nil
	}
	settings, ok := cfg.RegistryTLSConfigs()[host]
	if !ok {
		return nil
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(settings.CA())
	return &tls.Config{RootCAs: roots, InsecureSkipVerify: settings.InsecureSkipVerify()}
}

func getFromRegistry(ctx context.Context, client *http.Client, u *url.URL) ([]byte, types.MediaType, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return nil, "", err
	}
	r.Header.Set("Accept", fmt.Sprintf("%s, %s, %s, %s, */*", types.DockerManifestSchema2, types.DockerManifestList, types.OCIManifestSchema1, types.OCIImageIndex))
	resp, err := client.Do(r)
	if err != nil {
		return nil, "", fmt.Errorf("failed to do request: %w", err)
	}
	defer resp.Body.Close()

	switch resp.StatusCode {
	case http.StatusOK:
		data, err := io.ReadAll(resp.Body)
		return data, types.MediaType(resp.Header.Get("Content-Type")), err
	case http.StatusNotFound:
		return nil, "", errImageNotFound
	}
	return nil, "", fmt.Errorf("unexpected status from GET request to %s: %s", u, resp.Status)
}

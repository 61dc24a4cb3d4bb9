package drill

import (
	"bytes"
	"context"
	"crypto/tls"
	stdx509 "crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/siderolabs/crypto/x509"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// errNotReady means that a program is still starting.
var errNotReady = errors.New("not ready")

const (
	requestTimeout     = time.Minute
	pageSize           = 500 // objects per request, as in Kubernetes' own clients
	maxResponseBytes   = 16 << 20
	acceptMetadataOnly = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1" // omits the objects' contents
)

// apiClient calls the HTTP API of etcd or kube-apiserver.
type apiClient struct {
	baseURL string
	http    *http.Client
}

func newAPIClient(port string, caPEM []byte, clientCert *x509.PEMEncodedCertificateAndKey) (c apiClient, err error) {
	pair, err := tls.X509KeyPair(clientCert.Crt, clientCert.Key)
	if err != nil {
		return c, fmt.Errorf("certificate of the restore test: %w", err)
	}
	roots := stdx509.NewCertPool()
	roots.AppendCertsFromPEM(caPEM)
	return apiClient{"https://" + net.JoinHostPort(loopback, port), &http.Client{Timeout: requestTimeout, Transport: &http.Transport{ // never uses a proxy
		TLSClientConfig: &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots, MinVersion: tls.VersionTLS12}, DisableKeepAlives: true,
	}}}, nil
}

// call posts body as JSON, or sends a GET if it is nil, and decodes the response into result. It returns errNotReady while the
// program is starting.
func (c apiClient) call(ctx context.Context, path string, body, result any) error {
	method, text := http.MethodGet, []byte(nil)
	if body != nil {
		method = http.MethodPost
		var err error
		if text, err = json.Marshal(body); err != nil {
			return err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, c.baseURL+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	req.Header.Set("Accept", acceptMetadataOnly+", application/json")
	resp, err := c.http.Do(req)
	if err != nil {
		return fmt.Errorf("%w: %w", errNotReady, err)
	}
	defer resp.Body.Close()
	output, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", errNotReady, err)
	case resp.StatusCode == http.StatusOK && result == nil:
		return nil
	case resp.StatusCode == http.StatusOK:
		return json.Unmarshal(output, result)
	case resp.StatusCode == http.StatusInternalServerError:
		return fleet.Errorf(fleet.Invalid, "%s", errorMessage(output))
	}
	return fmt.Errorf("%w: it returned %s: %s", errNotReady, resp.Status, errorMessage(output))
}

// errorMessage extracts the message from a Kubernetes error response.
func errorMessage(text []byte) string {
	var s struct {
		Message string `json:"Message"`
	}
	if json.Unmarshal(text, &s) != nil || s.Message == "" {
		return lastLine(text)
	}
	return s.Message
}

// countObjects counts the objects of a kind. Kubernetes reads and decrypts each one, but returns only metadata.
func (c apiClient) countObjects(ctx context.Context, kind string) (n int, err error) {
	for next := ""; ; {
		var page struct {
			Metadata struct {
				Continue string `json:"Continue"`
			} `json:"Metadata"`
			Items []struct{} `json:"Items"`
		}
		path := fmt.Sprintf("/api/v1/%s?limit=%d&continue=%s", kind, pageSize, url.QueryEscape(next))
		if err := c.call(ctx, path, nil, &page); err != nil {
			return 0, explainListError(kind, err)
		}
		n += len(page.Items)
		if next = page.Metadata.Continue; next == "" {
			return n, nil
		}
	}
}

// explainListError adds the likely cause and a hint to a failure to list objects.
func explainListError(kind string, err error) error {
	if fleet.KindOf(err) != fleet.Invalid {
		return err
	}
	if strings.Contains(err.Error(), "transform") || strings.Contains(err.Error(), "decrypt") {
		return fleet.Errorf(fleet.Invalid, "the keys in the backup cannot decrypt the %s in the snapshot: %w", kind, err).
			WithHint("compare them with the cluster's keys, and take another backup once they match: without them these %s are unreadable", kind)
	}
	return fleet.Errorf(fleet.Invalid, "Kubernetes cannot read the %s in the snapshot: %w", kind, err).WithHint("take another backup and test it")
}

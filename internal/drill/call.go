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

// errNotYet is for programs that are starting.
var errNotYet = errors.New("not yet")

const (
	callTime  = time.Minute
	pageSize  = 500 // objects at a time: Kubernetes' own clients ask so
	mostText  = 16 << 20
	namesOnly = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1" // without what is in the objects
)

// caller calls a program of a drill.
type caller struct {
	at   string // its URL
	http *http.Client
}

func callerOf(port string, authority []byte, as *x509.PEMEncodedCertificateAndKey) (c caller, err error) {
	pair, err := tls.X509KeyPair(as.Crt, as.Key)
	if err != nil {
		return c, fmt.Errorf("certificate of the drill: %w", err)
	}
	believed := stdx509.NewCertPool()
	believed.AppendCertsFromPEM(authority)
	return caller{"https://" + net.JoinHostPort(loopback, port), &http.Client{Timeout: callTime, Transport: &http.Transport{ // and no proxy
		TLSClientConfig: &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: believed, MinVersion: tls.VersionTLS12}, DisableKeepAlives: true,
	}}}, nil
}

// call sends JSON, if there is any, and reads some. errNotYet is the answer of who is starting.
func (c caller) call(ctx context.Context, path string, body, answer any) error {
	method, text := http.MethodGet, []byte(nil)
	if body != nil {
		method = http.MethodPost
		var err error
		if text, err = json.Marshal(body); err != nil {
			return err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, c.at+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	req.Header.Set("Accept", namesOnly+", application/json")
	resp, err := c.http.Do(req)
	if err != nil {
		return fmt.Errorf("%w: %w", errNotYet, err)
	}
	defer resp.Body.Close()
	said, err := io.ReadAll(io.LimitReader(resp.Body, mostText))
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", errNotYet, err)
	case resp.StatusCode == http.StatusOK && answer == nil:
		return nil
	case resp.StatusCode == http.StatusOK:
		return json.Unmarshal(said, answer)
	case resp.StatusCode == http.StatusInternalServerError:
		return fleet.Errorf(fleet.Invalid, "%s", reason(said))
	}
	return fmt.Errorf("%w: it answers %s: %s", errNotYet, resp.Status, reason(said))
}

// reason is what Kubernetes says in an error.
func reason(text []byte) string {
	var s struct {
		Message string `json:"Message"`
	}
	if json.Unmarshal(text, &s) != nil || s.Message == "" {
		return last(text)
	}
	return s.Message
}

// count counts the objects of a kind. Kubernetes reads and decrypts all of each for that, and gives us nothing but names.
func (c caller) count(ctx context.Context, kind string) (n int, err error) {
	for next := ""; ; {
		var page struct {
			Metadata struct {
				Continue string `json:"Continue"`
			} `json:"Metadata"`
			Items []struct{} `json:"Items"`
		}
		path := fmt.Sprintf("/api/v1/%s?limit=%d&continue=%s", kind, pageSize, url.QueryEscape(next))
		if err := c.call(ctx, path, nil, &page); err != nil {
			return 0, ofObjects(kind, err)
		}
		n += len(page.Items)
		if next = page.Metadata.Continue; next == "" {
			return n, nil
		}
	}
}

// ofObjects says what it means that objects cannot be read.
func ofObjects(kind string, err error) error {
	if fleet.KindOf(err) != fleet.Invalid {
		return err
	}
	if strings.Contains(err.Error(), "transform") || strings.Contains(err.Error(), "decrypt") {
		return fleet.Errorf(fleet.Invalid, "the %s in the snapshot do not open with the keys in the backup: %w", kind, err).
			WithHint("compare them with those of the cluster, and take another backup once they are right: without them nobody can read these %s again", kind)
	}
	return fleet.Errorf(fleet.Invalid, "Kubernetes cannot read the %s in the snapshot: %w", kind, err).WithHint("take another backup, and try that one")
}

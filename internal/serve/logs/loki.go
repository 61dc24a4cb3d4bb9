package logs

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// loki sends lines to Grafana Loki: https://grafana.com/docs/loki/latest/reference/loki-http-api/#ingest-logs
type loki struct {
	url    string
	tenant string // optional
	user   *url.Userinfo
	client *http.Client
}

const lokiPath = "/loki/api/v1/push"

func newLoki(u *url.URL, client *http.Client) *loki {
	pushURL := *u
	l := &loki{tenant: pushURL.Query().Get("tenant"), user: pushURL.User, client: client}
	pushURL.User, pushURL.RawQuery = nil, ""
	if pushURL.Path = strings.TrimSuffix(pushURL.Path, "/"); !strings.HasSuffix(pushURL.Path, lokiPath) {
		pushURL.Path += lokiPath
	}
	l.url = pushURL.String()
	return l
}

// lokiStream holds lines with the same labels.
type lokiStream struct {
	Labels map[string]string `json:"stream"`
	Values [][2]string       `json:"values"` // time in ns, line
}

// groupIntoStreams groups lines by the labels that Talos' guide uses: hostname, and service or facility.
func groupIntoStreams(lines []Line) (all []*lokiStream) {
	known := map[[3]string]*lokiStream{}
	for _, l := range lines {
		fields := talosFields(l)
		_, host := SplitNodeKey(l.Node)
		facility, _ := fields["facility"].(string)
		key := [3]string{host, "service", l.Service}
		if l.Service == "kernel" && facility != "" {
			key = [3]string{host, "facility", facility}
		}
		s := known[key]
		if s == nil {
			s = &lokiStream{Labels: map[string]string{"hostname": host}}
			if key[2] != "" {
				s.Labels[key[1]] = key[2]
			}
			known[key] = s
			all = append(all, s)
		}
		s.Values = append(s.Values, [2]string{strconv.FormatInt(l.At.UnixNano(), 10), marshalUnescaped(fields)})
	}
	return all
}

func (l *loki) send(ctx context.Context, lines []Line) error {
	var body bytes.Buffer
	zipped := gzip.NewWriter(&body)
	if err := json.NewEncoder(zipped).Encode(map[string]any{"streams": groupIntoStreams(lines)}); err != nil {
		return err
	}
	if err := zipped.Close(); err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, l.url, &body)
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Content-Encoding", "gzip")
	if l.tenant != "" {
		req.Header.Set("X-Scope-OrgID", l.tenant)
	}
	if l.user != nil {
		password, _ := l.user.Password()
		req.SetBasicAuth(l.user.Username(), password)
	}

	resp, err := l.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10))
	if resp.StatusCode < 300 {
		return nil
	}
	return statusError(resp.StatusCode, bytes.TrimSpace(text))
}

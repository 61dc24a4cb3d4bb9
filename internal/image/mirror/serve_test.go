package mirror_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestThePullAPIFollowsTheSpecification(t *testing.T) {
	t.Parallel()
	u := newUpstream(t)
	digest := u.push(t, "owner/app:v1", 1)
	u.push(t, "owner/app:v2", 1)
	s := startMirror(t, options{dir: t.TempDir(), registries: []string{"ghcr.io=" + u.URL}})
	missing := "sha256:" + strings.Repeat("0", 64)

	for _, tc := range []struct {
		why, method, path, etag string
		status                  int
		want                    string // in the headers or the body
	}{
		{"a tag", "HEAD", "manifests/v1", "", 200, "Docker-Content-Digest: " + digest},
		{"a digest", "GET", "manifests/" + digest, "", 200, "Content-Type: application/vnd.docker.distribution.manifest.v2+json"},
		{"a manifest that the client has", "GET", "manifests/v1", `"` + digest + `"`, 304, ""},
		{"a missing manifest", "GET", "manifests/" + missing, "", 404, "MANIFEST_UNKNOWN"},
		{"a missing blob", "GET", "blobs/" + missing, "", 404, "BLOB_UNKNOWN"},
		{"a short digest", "GET", "blobs/sha256:00", "", 400, "DIGEST_INVALID"},
		{"the first page of tags", "GET", "tags/list?n=1", "", 200, `Link: </v2/ghcr.io/owner/app/tags/list?last=v1&n=1>; rel="next"`},
		{"the last page of tags", "GET", "tags/list?n=1&last=v1", "", 200, `{"name":"owner/app","tags":["v2"]}`},
		{"no tags", "GET", "tags/list?n=0", "", 200, `"tags":[]`},
		{"a negative page size", "GET", "tags/list?n=-1", "", 400, "PAGINATION_NUMBER_INVALID"},
		{"a name that leaves the repository", "GET", "%2e%2e/manifests/v1", "", 404, "NOT_FOUND"},
		{"a delete", "DELETE", "manifests/" + digest, "", 405, "Allow: GET, HEAD"},
	} {
		r := must(http.NewRequestWithContext(t.Context(), tc.method, "http://"+s.host()+"/v2/ghcr.io/owner/app/"+tc.path, nil))
		r.Header.Set("If-None-Match", tc.etag)
		resp := must(http.DefaultClient.Do(r))
		var got strings.Builder
		resp.Header.Write(&got)
		io.Copy(&got, resp.Body)
		resp.Body.Close()
		if resp.StatusCode != tc.status || !strings.Contains(got.String(), tc.want) {
			t.Errorf("%s: got %s\n%s\nwant %d and %s", tc.why, resp.Status, got.String(), tc.status, tc.want)
		}
	}
}

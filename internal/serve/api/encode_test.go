package api_test

import (
	"bytes"
	"encoding/json"
	"io"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
)

func TestAStreamedServerListEqualsAMarshalledOne(t *testing.T) {
	tier.Race(t)
	l := newLab(t)
	for accounts, want := range []int{0, 4} {
		if accounts > 0 {
			l.addAccounts()
		}
		resp, _ := l.rawRequest("GET", "/api/v1/servers", "", "Authorization", "Bearer "+l.token)
		text, err := io.ReadAll(resp.Body)
		l.must(err)
		var got client.List[client.Server]
		l.must(json.Unmarshal(text, &got))
		if got.Items == nil || len(got.Items) != want || got.Total != want {
			t.Errorf("%d servers of %d: %s", len(got.Items), got.Total, text)
		}
		if lines := bytes.Count(text, []byte("\n")); lines != want+1 {
			t.Errorf("%d lines for %d servers: it was not sent one by one", lines, want)
		}
		whole, err := json.Marshal(got)
		l.must(err)
		if sent := bytes.ReplaceAll(text, []byte("\n"), nil); !bytes.Equal(sent, whole) {
			t.Errorf("sent %s\nwhole %s", sent, whole)
		}
	}
}

package progress

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
)

// blockerList answers every request with itself.
type blockerList []client.Blocker

func (l blockerList) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	err := json.NewEncoder(w).Encode(client.List[client.Blocker]{Items: l})
	return w.Result(), err
}

func TestAQuestionWaitsForTheLogThatLeadsToIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asking := client.Operation{ID: "1", State: client.Asking, Question: "continue?"}
		transport := blockerList{{Operation: asking, Blocks: []string{asking.ID}}}
		c, err := client.New(client.Options{URL: "http://manager.invalid", HTTP: &http.Client{Transport: transport}})
		if err != nil {
			t.Fatal(err)
		}
		followSlowly := func(ctx context.Context, onEvent func(client.Event)) error {
			onEvent(client.Event{Operation: &client.Operation{ID: asking.ID, State: client.Running}})
			if time.Sleep(3 * personPollInterval); ctx.Err() != nil {
				t.Error("the stream was interrupted before it reached the question")
			}
			onEvent(client.Event{Operation: &asking})
			<-ctx.Done()
			return ctx.Err()
		}
		blockers, _ := new(Asker).FollowUntilBlocked(t.Context(), c, []string{asking.ID}, followSlowly)
		if len(blockers) != 1 {
			t.Errorf("got the blockers %v, want the operation", blockers)
		}
	})
}

package web_test

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
)

// listenAsWebhook adds an alert channel, and returns the bodies of its messages.
func (l *lab) listenAsWebhook(t *testing.T) <-chan string {
	t.Helper()
	listener, err := l.sim.World.Net.Listen("chat.sim:80")
	must(t, err)
	messages := make(chan string, 10)
	server := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		messages <- string(body)
	})}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	_, err = l.store.CreateNotifier(t.Context(), fleet.Notifier{Name: "chat", Kind: fleet.Webhook, Address: "http://chat.sim/hook"})
	must(t, err)
	return messages
}

func TestASecondPersonSaysYesOrSomebodyGoesOnAlone(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c := l.createProdCluster(t)
	settings, setApproval := "/clusters/"+c.ID+"/settings", "/clusters/"+c.ID+"/approval"
	p := l.submit(t, l.get(t, settings, 200), setApproval, url.Values{"required": {"true"}}, 200)
	p.assertText(t, "Required.", "No alert channel is configured")

	messages := l.listenAsWebhook(t)
	l.app.Reconciler.CheckInterval = time.Hour // so each message is sent at once, or not at all
	ctx, stop := context.WithCancel(t.Context())
	var loops sync.WaitGroup
	loops.Go(func() { l.app.Reconciler.Run(ctx) })
	must(t, l.app.Engine.Start(ctx))
	t.Cleanup(func() {
		stop()
		loops.Wait()
		must(t, l.app.Engine.Stop(context.Background()))
	})
	awaitMessage := func(text string) (path string) {
		t.Helper()
		for timeout := time.After(30 * time.Second); ; {
			select {
			case <-timeout:
				t.Fatalf("the webhook did not get %q", text)
			case message := <-messages:
				if strings.Contains(message, text) {
					all, err := l.store.Operations(ctx, store.OperationFilter{Kind: verb.Request.Kind, Limit: 1})
					must(t, err)
					return "/operations/" + all[0].ID
				}
			}
		}
	}

	anna, err := l.store.CreatePerson(ctx, store.Person{Name: "anna", Roles: rights.All()})
	must(t, err)
	if err := l.app.Manager.DeleteCluster(rights.WithCaller(ctx, &rights.Caller{PersonID: anna.ID, Person: anna.Name, Rights: anna.Roles}), "anna", c.ID); err == nil {
		t.Fatal("anna has deleted the cluster alone")
	}
	path := awaitMessage("anna needs approval for deleting cluster prod")
	p = l.get(t, path, 200)
	p.assertText(t, "Approve Reject")
	l.submit(t, p, path+"/answer", url.Values{"answer": {"prod"}}, 200).assertText(t, "admin approved deleting cluster prod")

	l.submit(t, l.get(t, settings, 200), setApproval, url.Values{"required": {"false"}}, http.StatusPreconditionFailed).assertText(t, "requires approval")
	path = awaitMessage("admin needs approval")
	p = l.get(t, path, 200)
	p.assertText(t, "Approvers: anna.")
	l.submit(t, p, path+"/alone", url.Values{"reason": {"<b>Anna is asleep</b>"}}, 200).assertText(t, "repeat the change within")
	awaitMessage("admin used a break-glass override for disabling approvals for cluster prod")
	l.get(t, "/", 200).assertText(t, "“<b>Anna is asleep</b>”")
	l.submit(t, l.get(t, settings, 200), setApproval, url.Values{"required": {"false"}}, 200).assertText(t, "Not required.")
}

package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// buggyDrivers panics in a goroutine that the sync loop starts.
type buggyDrivers struct{ manage.Drivers }

func (buggyDrivers) Driver(context.Context, string) (provider.Driver, error) { panic("boom") }

func TestAPanicInALoopIsCountedAndAlertedAndTheLoopRestarts(t *testing.T) {
	t.Parallel()
	var alert atomic.Value
	chat := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		text, _ := io.ReadAll(r.Body)
		alert.Store(string(text))
	}))
	defer chat.Close()

	settings := nowhere(t, storetest.DataDir(t))
	settings.Password, settings.SyncInterval = "x", time.Second
	a, err := New(t.Context(), settings, Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	a.panics.Expected, a.Reconciler.Drivers = true, buggyDrivers{}
	_, accountErr := a.Store.CreateAccount(t.Context(), fleet.Account{Name: "robot", Provider: fleet.HetznerRobot})
	_, chatErr := a.Store.CreateNotifier(t.Context(), fleet.Notifier{Name: "ops", Kind: fleet.Slack, Address: chat.URL})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err := errors.Join(accountErr, chatErr, err); err != nil {
		t.Fatal(err)
	}

	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	ended := make(chan error)
	go func() { ended <- a.Run(ctx, l) }()
	repeated := regexp.MustCompile(`(?m)^talos_manager_panics_total [2-9]`)
	err = wait.Until(ctx, "two panics and an alert", 100*time.Millisecond, func(context.Context) (bool, error) {
		_, metrics := ask(t, a, "/metrics")
		alerted := strings.Contains(fmt.Sprint(alert.Load()), "recovered from a panic")
		return alerted && repeated.MatchString(fmt.Sprint(metrics)), nil
	})
	if _, page := ask(t, a, "/"); !strings.Contains(fmt.Sprint(page), "recovered from a panic") {
		t.Errorf("the home page lacks the panic: %v", page)
	}
	stop()
	if err := errors.Join(err, <-ended); err != nil {
		t.Fatal(err)
	}
}

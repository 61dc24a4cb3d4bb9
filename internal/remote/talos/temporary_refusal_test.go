package talos

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestATemporaryRefusalCanBeRetried(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]fleet.Kind{
		"another apply configuration is already in progress":                                                                 fleet.Unavailable,
		"configuration was already applied and node is rebooting, cannot apply more configuration changes until next reboot": fleet.Unavailable,
		"bootstrap is not available yet":                                                                                     fleet.Unavailable,
		"time is not in sync yet":                                                                                            fleet.Unavailable,
		"etcd service is not ready for recovery yet":                                                                         fleet.Unavailable,
		"machine is not installed":                                                                                           fleet.Invalid,
		"method is not supported in container mode":                                                                          fleet.Invalid,
		"k8s API server CA config is not set":                                                                                fleet.Invalid,
		"bootstrap can only be performed on a control plane node":                                                            fleet.Invalid,
	} {
		if got := fleet.KindOf((&Node{}).wrapError("bootstrap", status.Error(codes.FailedPrecondition, text))); got != want {
			t.Errorf("%s: %s", text, got)
		}
	}
}

package talos

import (
	"errors"
	"fmt"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestARejectionIsDistinguishedFromNoAnswer(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err  error
		want bool
	}{
		{nil, false},
		{errors.New("dial tcp: connection refused"), false},
		{status.Error(codes.Unavailable, "connection closed"), false},
		{status.Error(codes.DeadlineExceeded, "context deadline exceeded"), false},
		{fmt.Errorf("reset: %w", status.Error(codes.Unknown, `failed to reset: volume "EPHEMERAL" is not located`)), true},
	} {
		if got := IsRejectedByNode(c.err); got != c.want {
			t.Errorf("%v: %t", c.err, got)
		}
	}
}

func TestAnInstallerThatIsGoneHasWrittenNothing(t *testing.T) {
	t.Parallel()
	for said, want := range map[string]bool{
		`installer image "x" not found in containerd store: not found`: true,
		"failed to start the installer's task: exit status 1":          false,
	} {
		if got := (&InstallError{LastLine: said}).WroteNothing(); got != want {
			t.Errorf("%s: %t", said, got)
		}
	}
}

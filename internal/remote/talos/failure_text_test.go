package talos

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestATimeoutIsToldFromOtherFailures(t *testing.T) {
	for message, want := range map[string]string{
		"context deadline exceeded":                                                      "",
		"Error while dialing: dial tcp 192.0.2.7:50000: i/o timeout":                     "",
		"authentication handshake failed: x509: certificate signed by unknown authority": "unknown authority",
	} {
		got := FailureText(new(Node).wrapError("call", status.Error(codes.Unavailable, message)))
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: %q", message, got)
		}
	}
}

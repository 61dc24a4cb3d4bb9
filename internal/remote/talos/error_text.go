package talos

import (
	"regexp"
	"strings"
)

// grpcWrapping matches the text that gRPC puts around a reason.
var grpcWrapping = regexp.MustCompile(`rpc error: code = \w+ desc = |connection error: desc = |transport: Error while dialing: |"`)

// ErrorText returns the message of err on one line, without the text that gRPC added.
func ErrorText(err error) string {
	text := grpcWrapping.ReplaceAllString(strings.ReplaceAll(err.Error(), "\n", "; "), "")
	return strings.ReplaceAll(text, "context deadline exceeded", "no response in time")
}

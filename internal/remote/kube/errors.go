package kube

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/version"
	"k8s.io/client-go/rest"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// errorKinds maps Kubernetes' StatusReason (apimachinery/pkg/apis/meta/v1) to our kinds of error.
var errorKinds = map[metav1.StatusReason]fleet.Kind{
	metav1.StatusReasonNotFound:              fleet.NotFound,
	metav1.StatusReasonGone:                  fleet.NotFound,
	metav1.StatusReasonAlreadyExists:         fleet.Conflict,
	metav1.StatusReasonConflict:              fleet.Conflict,
	metav1.StatusReasonForbidden:             fleet.Forbidden,
	metav1.StatusReasonUnauthorized:          fleet.Unauthorized,
	metav1.StatusReasonInvalid:               fleet.Invalid,
	metav1.StatusReasonBadRequest:            fleet.Invalid,
	metav1.StatusReasonRequestEntityTooLarge: fleet.Invalid,
	metav1.StatusReasonTooManyRequests:       fleet.Exhausted,
}

// wrapError gives err a kind and prefixes it with the attempted action. Errors without a known reason, and requests that never
// arrived, are Unavailable and may be retried.
func (c *Cluster) wrapError(ctx context.Context, err error, format string, args ...any) error {
	action := fmt.Sprintf(format, args...)
	if isWarmingUp(err) {
		return fleet.Errorf(fleet.Unavailable, "%s: %w", action, err).WithHint("the API server has just started: try again in a moment")
	}
	if status := apierrors.APIStatus(nil); errors.As(err, &status) {
		kind, known := errorKinds[status.Status().Reason]
		if !known {
			kind = fleet.Unavailable
		}
		e := fleet.Errorf(kind, "%s: %w", action, err)
		switch kind {
		case fleet.Unauthorized:
			return e.WithHint("%s no longer accepts the manager's certificate: was the cluster recreated, or its CA rotated?", c.host)
		case fleet.Unavailable:
			return e.WithHint("the API server is reachable but cannot serve requests: check etcd quorum")
		}
		return e
	}

	if _, badCert := errors.AsType[*tls.CertificateVerificationError](err); badCert {
		return fleet.Errorf(fleet.Unauthorized, "%s: %w", action, err).
			WithHint("%s does not match this kubeconfig: was the cluster recreated, or its CA rotated?", c.host)
	}
	if cause := context.Cause(ctx); cause != nil {
		return fleet.Errorf(fleet.Unavailable, "%s: no response from the Kubernetes API at %s: %w", action, c.host, cause)
	}
	return fleet.Errorf(fleet.Unavailable, "%s: Kubernetes API at %s: %w", action, c.host, err)
}

// doRaw is like call.DoRaw, but its error has Kubernetes' reason instead of a generic text for the status code.
func doRaw(ctx context.Context, call *rest.Request) ([]byte, error) {
	data, err := call.DoRaw(ctx)
	var status metav1.Status
	if err != nil && json.Unmarshal(data, &status) == nil && status.Status == metav1.StatusFailure {
		status.Reason = cmp.Or(status.Reason, apierrors.ReasonForError(err))
		return nil, &apierrors.StatusError{ErrStatus: status}
	}
	return data, err
}

// isWarmingUp reports whether an API server rejected a write because it has just started. Its admission plugins answer 403 until
// their caches are filled (apiserver, plugin/namespace/lifecycle).
func isWarmingUp(err error) bool {
	return apierrors.IsForbidden(err) && strings.Contains(err.Error(), "not yet ready to handle request")
}

func parseVersion(data []byte) (string, error) {
	var info version.Info
	if err := json.Unmarshal(data, &info); err != nil || info.GitVersion == "" {
		return "", fleet.Errorf(fleet.Unavailable, "get the version: the response is not from Kubernetes")
	}
	return info.GitVersion, nil
}

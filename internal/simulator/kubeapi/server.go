package kubeapi

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// requestTimeout ends a request that etcd does not answer (kube-apiserver's --request-timeout).
const requestTimeout = time.Minute

// apiServer is one simulated kube-apiserver.
type apiServer struct {
	*cluster
	conf     world.APIServer
	inflight sync.WaitGroup
	verified sync.Map // until when a client certificate is valid, by its bytes

	clockOffsets *sync.Map // of Kubernetes
}

func (s *apiServer) hasQuorum() bool { return s.conf.HasQuorum == nil || s.conf.HasQuorum() }

func (s *apiServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.inflight.Add(1)
	defer s.inflight.Done()
	if offset, ok := s.clockOffsets.Load(s.conf.Node); ok {
		w.Header().Set("Date", time.Now().Add(offset.(time.Duration)).UTC().Format(http.TimeFormat))
	}
	s.backend.serve(s, w, r)
}

// serveSimulated authenticates every path. Talos runs kube-apiserver with --anonymous-auth=false, so even /version and
// /healthz return 401 to anonymous clients (recorded: the command line of the static pod).
func (s *apiServer) serveSimulated(w http.ResponseWriter, r *http.Request) {
	user, ok := s.authenticate(r)
	if !ok {
		writeError(w, apierrors.NewUnauthorized("Unauthorized"))
		return
	}
	switch segment, _, _ := strings.Cut(strings.Trim(r.URL.Path, "/"), "/"); segment {
	case "version":
		writeJSON(w, http.StatusOK, versionInfo(s.conf.Version))
	case "healthz", "livez", "readyz":
		s.serveHealth(w, r)
	case "openapi":
		serveOpenAPI(w, r)
	case "api", "apis":
		s.serveAPI(w, r, user)
	case "":
		writeJSON(w, http.StatusOK, metav1.RootPaths{Paths: rootPaths()})
	default:
		writeError(w, pathNotFoundError())
	}
}

// serveAPI serves discovery and resources.
func (s *apiServer) serveAPI(w http.ResponseWriter, r *http.Request, user identity) {
	if serveDiscovery(w, r) {
		return
	}
	q, err := s.parseRequest(r, user)
	if err == nil {
		err = s.authorize(q)
	}
	if err == nil {
		err = s.awaitQuorum(q)
	}
	if err == nil {
		err = s.admit(q)
	}
	if err == nil {
		err = s.serveVerb(w, q)
	}
	if err != nil {
		writeError(w, err)
	}
}

// awaitQuorum blocks a request while etcd has no quorum, like a real API server (recorded: kubectl without quorum runs into its
// own timeout). Reads with resourceVersion=0 come from the cache and do not wait.
func (s *apiServer) awaitQuorum(q *request) error {
	if (q.verb == "list" || q.verb == "get" || q.verb == "watch") && q.query.Get("resourceVersion") == "0" {
		return nil
	}
	return s.waitForQuorum(q.http.Context())
}

func (s *apiServer) waitForQuorum(ctx context.Context) error {
	const pause = time.Second
	for waited := time.Duration(0); !s.hasQuorum(); waited += pause {
		if waited >= requestTimeout || !s.world.Sleep(ctx, pause) {
			return apierrors.NewTimeoutError("the server was unable to return a response in the time allotted, but may still be processing the request", 0)
		}
	}
	return nil
}

func (s *apiServer) serveVerb(w http.ResponseWriter, q *request) error {
	if q.review != nil {
		return s.serveReview(w, q)
	}
	if q.res == nodeMetrics {
		s.syncNodeMetrics()
	}
	switch q.verb {
	case "get":
		return s.serveGet(w, q)
	case "list":
		return s.serveList(w, q)
	case "watch":
		return s.serveWatch(w, q)
	case "create":
		return s.serveCreate(w, q)
	case "update":
		return s.serveUpdate(w, q)
	case "patch":
		return s.servePatch(w, q)
	case "delete":
		return s.serveDelete(w, q)
	case "deletecollection":
		return s.serveDeleteCollection(w, q)
	}
	return apierrors.NewMethodNotSupported(q.res.groupResource(), q.verb)
}

func writeJSON(w http.ResponseWriter, code int, v any) {
	writeBody(w, code, "application/json", mustMarshal(v))
}

func writeBody(w http.ResponseWriter, code int, contentType string, data []byte) {
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Cache-Control", "no-cache, private")
	w.WriteHeader(code)
	w.Write(data)
}

// writeError writes an error as a metav1.Status.
func writeError(w http.ResponseWriter, err error) {
	var statusErr apierrors.APIStatus
	if !errors.As(err, &statusErr) {
		statusErr = apierrors.NewInternalError(err)
	}
	status := statusErr.Status()
	status.TypeMeta = metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}
	if status.Details != nil && status.Details.RetryAfterSeconds > 0 {
		w.Header().Set("Retry-After", itoa(int(status.Details.RetryAfterSeconds)))
	}
	writeJSON(w, int(status.Code), status)
}

func pathNotFoundError() error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: http.StatusNotFound, Reason: metav1.StatusReasonNotFound,
		Message: "the server could not find the requested resource", Details: &metav1.StatusDetails{},
	}}
}

func methodNotAllowedError(method string, groupResource schema.GroupResource) error {
	return apierrors.NewMethodNotSupported(groupResource, strings.ToLower(method))
}

package kubeapi

import (
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes/scheme"
)

// maxBodyBytes is kube-apiserver's limit for a request body.
const maxBodyBytes = 3 << 20

// request is a parsed API request.
type request struct {
	http        *http.Request
	user        identity
	query       url.Values
	verb        string
	isApply     bool // a server-side apply
	res         *resource
	review      func(*apiServer, *request, []byte) (any, error) // set instead of res; reviews are never stored
	subresource string
	namespace   string
	name        string
	format      responseFormat
}

// parseRequest parses /api/v1/… and /apis/GROUP/VERSION/…, followed by [namespaces/NAMESPACE/]PLURAL[/NAME[/SUB]].
func (s *apiServer) parseRequest(r *http.Request, user identity) (*request, error) {
	q := &request{http: r, user: user, query: r.URL.Query(), format: negotiateFormat(r)}
	parts := strings.Split(strings.Trim(r.URL.Path, "/"), "/")
	version := schema.GroupVersion{}
	if parts[0] == "api" && len(parts) > 2 {
		version, parts = schema.GroupVersion{Version: parts[1]}, parts[2:]
	} else if parts[0] == "apis" && len(parts) > 3 {
		version, parts = schema.GroupVersion{Group: parts[1], Version: parts[2]}, parts[3:]
	} else {
		return nil, pathNotFoundError()
	}

	// "namespaces/x" and "namespaces/x/status" are the namespace itself, "namespaces/x/pods" is not.
	if parts[0] == "namespaces" && len(parts) > 2 && parts[2] != "status" {
		q.namespace, parts = parts[1], parts[2:]
	}
	if q.review = selfReviews[version.String()+"/"+parts[0]]; q.review == nil {
		q.res = findResource(version, parts[0])
		if q.res == nil || len(parts) > 3 || (q.namespace != "" && !q.res.namespaced) {
			return nil, pathNotFoundError()
		}
	}

	if len(parts) > 1 {
		q.name = parts[1]
	}
	if len(parts) > 2 {
		q.subresource = parts[2]
		if !q.res.hasSubresource(q.subresource) {
			return nil, pathNotFoundError()
		}
	}

	return q, q.resolveVerb()
}

func (q *request) resolveVerb() error {
	switch q.http.Method {
	case http.MethodGet, http.MethodHead:
		watching, _ := strconv.ParseBool(q.query.Get("watch"))
		switch {
		case q.name == "" && watching:
			q.verb = "watch"
		case q.name == "":
			q.verb = "list"
		default:
			q.verb = "get"
		}
	case http.MethodPost:
		q.verb = "create"
	case http.MethodPut:
		q.verb = "update"
	case http.MethodPatch:
		q.verb = "patch"
	case http.MethodDelete:
		q.verb = "delete"
		if q.name == "" {
			q.verb = "deletecollection"
		}
	default:
		return methodNotAllowedError(q.http.Method, schema.GroupResource{})
	}

	return q.checkVerb()
}

// checkVerb rejects invalid combinations of verb and path.
func (q *request) checkVerb() error {
	if q.review != nil {
		if q.verb != "create" {
			return methodNotAllowedError(q.http.Method, schema.GroupResource{})
		}
		return nil
	}
	bad := false
	switch q.verb {
	case "create":
		bad = (q.name != "") != (q.subresource == "eviction") || (q.res.namespaced && q.namespace == "")
	case "update", "patch", "delete":
		bad = q.name == "" || q.subresource == "eviction" || (q.verb == "delete" && q.subresource != "") || (q.res.namespaced && q.namespace == "")
	case "deletecollection":
		bad = q.res.namespaced && q.namespace == ""
	case "get":
		bad = q.subresource == "eviction" || (q.res.namespaced && q.namespace == "")
	}
	if bad {
		return methodNotAllowedError(q.http.Method, q.res.groupResource())
	}
	return nil
}

const (
	jsonMediaType     = "application/json"
	protobufMediaType = "application/vnd.kubernetes.protobuf" // sent by client-go's typed clients
)

// readBody returns the body and its media type, which must be one of mediaTypes. Where JSON is allowed, it also accepts protobuf
// and converts it to JSON.
func (q *request) readBody(mediaTypes ...string) ([]byte, string, error) {
	mediaType, _, _ := mime.ParseMediaType(q.http.Header.Get("Content-Type"))
	if mediaType == "" {
		mediaType = jsonMediaType
	}
	proto := mediaType == protobufMediaType && slices.Contains(mediaTypes, jsonMediaType)
	if !proto && !slices.Contains(mediaTypes, mediaType) {
		return nil, "", unsupportedMediaTypeError(mediaType, mediaTypes)
	}
	data, err := io.ReadAll(http.MaxBytesReader(nil, q.http.Body, maxBodyBytes))
	if err != nil {
		return nil, "", apierrors.NewRequestEntityTooLargeError(err.Error())
	}
	if !proto || len(data) == 0 {
		return data, mediaType, nil
	}
	obj, gvk, err := scheme.Codecs.UniversalDeserializer().Decode(data, nil, nil)
	if err != nil {
		return nil, "", apierrors.NewBadRequest(err.Error())
	}
	obj.GetObjectKind().SetGroupVersionKind(*gvk)
	return mustMarshal(obj), jsonMediaType, nil
}

func unsupportedMediaTypeError(mediaType string, accepted []string) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: http.StatusUnsupportedMediaType, Reason: metav1.StatusReasonUnsupportedMediaType,
		Message: "the body of the request was in an unknown format - accepted media types include: " + strings.Join(accepted, ", ") + " (got " + mediaType + ")",
	}}
}

func (q *request) isDryRun() bool { return q.query.Get("dryRun") == metav1.DryRunAll }

// parseSelectors returns a predicate for the request's label and field selectors.
func (q *request) parseSelectors() (func(object) bool, error) {
	byLabel, err := labels.Parse(q.query.Get("labelSelector"))
	if err != nil {
		return nil, apierrors.NewBadRequest("unable to parse requirement: " + err.Error())
	}
	byField, err := fields.ParseSelector(q.query.Get("fieldSelector"))
	if err != nil {
		return nil, apierrors.NewBadRequest(err.Error())
	}
	known := q.res.selectableFields(q.res.newObject())
	for _, requirement := range byField.Requirements() {
		if !known.Has(requirement.Field) {
			return nil, apierrors.NewBadRequest("field label not supported: " + requirement.Field)
		}
	}
	if byLabel.Empty() && byField.Empty() {
		return func(object) bool { return true }, nil
	}
	return func(o object) bool {
		return byLabel.Matches(labels.Set(o.GetLabels())) && (byField.Empty() || byField.Matches(q.res.selectableFields(o)))
	}, nil
}

func (r *resource) selectableFields(o object) fields.Set {
	set := fields.Set{"metadata.name": o.GetName()}
	if r.namespaced {
		set["metadata.namespace"] = o.GetNamespace()
	}
	if r.fields != nil {
		for k, v := range r.fields(o) {
			set[k] = v
		}
	}
	return set
}

func itoa(n int) string { return strconv.Itoa(n) }

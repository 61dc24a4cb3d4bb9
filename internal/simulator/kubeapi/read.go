package kubeapi

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/client-go/kubernetes/scheme"
)

func (s *apiServer) serveGet(w http.ResponseWriter, q *request) error {
	e := s.getStored(q.res, q.namespace, q.name)
	if e == nil {
		return apierrors.NewNotFound(q.res.groupResource(), q.name)
	}
	writeBody(w, http.StatusOK, q.format.contentType(), q.encodeObject(e))
	return nil
}

// serveList serves a whole list or one page. Unlike etcd, later pages show the current state instead of the first page's
// snapshot. They carry the first page's version, so that a watch from there misses nothing.
func (s *apiServer) serveList(w http.ResponseWriter, q *request) error {
	matches, err := q.parseSelectors()
	if err != nil {
		return err
	}
	limit, _ := strconv.Atoi(q.query.Get("limit"))
	from, err := decodeContinueToken(q.query.Get("continue"))
	if err != nil {
		return err
	}

	all, version := s.listStored(q.res, q.namespace)
	if from.Version != 0 {
		version = from.Version
	}
	meta := metav1.ListMeta{ResourceVersion: strconv.FormatUint(version, 10)}
	var page []*storedObject
	for i, e := range all {
		k := objectKey(e.object.GetNamespace(), e.object.GetName())
		if k <= from.After || !matches(e.object) {
			continue
		}
		if limit > 0 && len(page) == limit {
			last := page[len(page)-1].object
			meta.Continue = encodeContinueToken(continueToken{Version: version, After: objectKey(last.GetNamespace(), last.GetName())})
			if left := int64(len(all) - i); q.query.Get("labelSelector") == "" && q.query.Get("fieldSelector") == "" {
				meta.RemainingItemCount = &left
			}
			break
		}
		page = append(page, e)
	}
	if preferred, _, _ := strings.Cut(q.http.Header.Get("Accept"), ","); preferred == protobufMediaType && q.res.kind == "Pod" {
		return writeProtobufPods(w, page, meta)
	}
	writeBody(w, http.StatusOK, q.format.contentType(), q.encodeList(page, meta))

	return nil
}

// writeProtobufPods encodes the longest lists as kube-apiserver does. As JSON, they cost clients several times as much.
func writeProtobufPods(w http.ResponseWriter, page []*storedObject, meta metav1.ListMeta) error {
	list := &corev1.PodList{TypeMeta: metav1.TypeMeta{Kind: "PodList", APIVersion: "v1"}, ListMeta: meta}
	for _, e := range page {
		list.Items = append(list.Items, *e.object.(*corev1.Pod))
	}
	body, err := runtime.Encode(protobuf.NewSerializer(scheme.Scheme, scheme.Scheme), list)
	if err == nil {
		writeBody(w, http.StatusOK, protobufMediaType, body)
	}
	return err
}

// continueToken marks where the next page begins.
type continueToken struct {
	Version uint64 `json:"rv"`
	After   string `json:"start"`
}

func encodeContinueToken(p continueToken) string {
	return base64.RawURLEncoding.EncodeToString(mustMarshal(p))
}

func decodeContinueToken(token string) (continueToken, error) {
	var p continueToken
	if token == "" {
		return p, nil
	}
	data, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || json.Unmarshal(data, &p) != nil {
		return p, apierrors.NewBadRequest("continue key is not valid: " + token)
	}
	return p, nil
}

// responseFormat selects full objects, a table for people, or metadata only.
type responseFormat string

const (
	formatObjects  responseFormat = ""
	formatTable    responseFormat = "Table"
	formatMetadata responseFormat = "PartialObjectMetadata"
)

// negotiateFormat reads the Accept header. It considers only JSON, which every client accepts.
func negotiateFormat(r *http.Request) responseFormat {
	for accepted := range strings.SplitSeq(r.Header.Get("Accept"), ",") {
		if !strings.HasPrefix(strings.TrimSpace(accepted), "application/json") {
			continue
		}
		for param := range strings.SplitSeq(accepted, ";") {
			switch strings.TrimSpace(param) {
			case "as=Table":
				return formatTable
			case "as=PartialObjectMetadata", "as=PartialObjectMetadataList":
				return formatMetadata
			}
		}
		return formatObjects
	}
	return formatObjects
}

func (f responseFormat) contentType() string { return "application/json" }

// encodeObject encodes an object in the requested format.
func (q *request) encodeObject(e *storedObject) []byte {
	switch q.format {
	case formatTable:
		return mustMarshal(q.buildTable([]*storedObject{e}, metav1.ListMeta{ResourceVersion: e.object.GetResourceVersion()}))
	case formatMetadata:
		return mustMarshal(partialMetadata(e.object))
	}
	return e.JSON()
}

// encodeList encodes a list in the requested format.
func (q *request) encodeList(page []*storedObject, meta metav1.ListMeta) []byte {
	switch q.format {
	case formatTable:
		return mustMarshal(q.buildTable(page, meta))
	case formatMetadata:
		l := metav1.PartialObjectMetadataList{TypeMeta: metav1.TypeMeta{Kind: "PartialObjectMetadataList", APIVersion: "meta.k8s.io/v1"}, ListMeta: meta}
		for _, e := range page {
			l.Items = append(l.Items, *partialMetadata(e.object))
		}
		return mustMarshal(l)
	}
	items := make([]json.RawMessage, len(page))
	for i, e := range page {
		items[i] = e.JSON()
	}
	return mustMarshal(struct {
		metav1.TypeMeta `json:",inline"`
		metav1.ListMeta `json:"metadata"`
		Items           []json.RawMessage `json:"items"`
	}{metav1.TypeMeta{Kind: q.res.kind + "List", APIVersion: q.res.version.String()}, meta, items})
}

func partialMetadata(o object) *metav1.PartialObjectMetadata {
	p := &metav1.PartialObjectMetadata{TypeMeta: metav1.TypeMeta{Kind: "PartialObjectMetadata", APIVersion: "meta.k8s.io/v1"}}
	copyStructField(p, o, "ObjectMeta")
	return p
}

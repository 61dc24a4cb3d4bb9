// Package bucket simulates an S3 bucket whose files are locked against deletion. It checks no signatures.
package bucket

import (
	"fmt"
	"net/http"
	"sync/atomic"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// Name is the bucket name to use in S3 requests.
const Name = "backups"

// Bucket has Object Lock with a default retention, as on AWS: every object and part needs a checksum, and a deletion only adds a
// delete marker.
type Bucket struct {
	// RefuseDeletes simulates a Cloudflare R2 bucket lock, which has no versions and rejects the deletion itself.
	RefuseDeletes atomic.Bool

	s3 http.Handler
}

// New returns an empty bucket.
func New() (*Bucket, error) {
	files := s3mem.New()
	if err := files.CreateBucket(Name); err != nil {
		return nil, err
	}
	err := files.SetVersioningConfiguration(Name, gofakes3.VersioningConfiguration{Status: gofakes3.VersioningEnabled})
	return &Bucket{s3: gofakes3.New(files).Server()}, err
}

func (b *Bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	switch {
	case r.Method == http.MethodPut && r.Header.Get("Content-MD5") == "" && r.Header.Get("X-Amz-Sdk-Checksum-Algorithm") == "":
		writeError(w, http.StatusBadRequest, "InvalidRequest", "Content-MD5 OR x-amz-checksum- HTTP header is required for requests with Object Lock parameters")
	case r.Method == http.MethodDelete && query.Has("versionId"):
		writeError(w, http.StatusForbidden, "AccessDenied", "Access Denied because object protected by object lock.")
	case r.Method == http.MethodDelete && !query.Has("uploadId") && b.RefuseDeletes.Load():
		writeError(w, http.StatusConflict, "ObjectLockedByBucketPolicy", "The object is locked by the bucket policy.")
	default:
		b.s3.ServeHTTP(w, r)
	}
}

func writeError(w http.ResponseWriter, status int, code, message string) {
	w.Header().Set("Content-Type", "application/xml")
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, message)
}

package backup

import (
	"context"
	"fmt"
	"io"
	"os"
	"path"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// s3Storage is a Destination in an S3 bucket.
type s3Storage struct {
	client         *minio.Client
	bucket, prefix string
	displayURL     string
}

// partSize is the size of a multipart upload's parts. A failed part is retried by itself.
const partSize = 16 << 20

func openS3Storage(p fleet.BackupPlan, host, bucket, prefix string, secure bool) (*s3Storage, error) {
	c, err := minio.New(host, &minio.Options{Creds: credentials.NewStaticV4(p.KeyID, p.Secret, ""), Secure: secure, Region: p.Region})
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "storage %s: %w", p.Destination, err)
	}
	return &s3Storage{c, bucket, prefix, p.Destination}, nil
}

// Put sends a checksum with the file and with each part, because buckets with Object Lock require one.
func (s *s3Storage) Put(ctx context.Context, name string, file *os.File, size int64) error {
	_, err := s.client.PutObject(ctx, s.bucket, path.Join(s.prefix, name), io.NewSectionReader(file, 0, size), size,
		minio.PutObjectOptions{ContentType: "application/octet-stream", PartSize: partSize, SendContentMd5: true})
	return s.wrapError(err)
}

func (s *s3Storage) Open(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	o, err := s.client.GetObject(ctx, s.bucket, path.Join(s.prefix, name), minio.GetObjectOptions{})
	if err != nil {
		return nil, 0, s.wrapError(err)
	}
	info, err := o.Stat() // GetObject is lazy; this sends the request
	if err != nil {
		o.Close()
		return nil, 0, s.wrapError(err)
	}
	return o, info.Size, nil
}

func (s *s3Storage) List(ctx context.Context, prefix string) (map[string]int64, error) {
	sizes := map[string]int64{}
	for o := range s.client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: path.Join(s.prefix, prefix)}) {
		if o.Err != nil {
			return nil, s.wrapError(o.Err)
		}
		sizes[path.Base(o.Key)] = o.Size
	}
	return sizes, ctx.Err()
}

func (s *s3Storage) Remove(ctx context.Context, name string) error {
	err := s.wrapError(s.client.RemoveObject(ctx, s.bucket, path.Join(s.prefix, name), minio.RemoveObjectOptions{}))
	if fleet.KindOf(err) == fleet.NotFound {
		return nil
	}
	return err
}

func (s *s3Storage) wrapError(err error) error {
	if err == nil {
		return nil
	}
	kind, hint := fleet.Unavailable, "check that the manager can reach the storage"
	switch minio.ToErrorResponse(err).Code {
	case minio.NoSuchKey:
		kind, hint = fleet.NotFound, "it was deleted from the bucket"
	case minio.NoSuchBucket, "InvalidBucketName":
		kind, hint = fleet.Invalid, "create the bucket, or specify another one"
	case minio.AccessDenied, "InvalidAccessKeyId", "SignatureDoesNotMatch":
		kind, hint = fleet.Forbidden, "enter the access key again; it must be allowed to read, write and delete in the bucket"
	case "InvalidRequest":
		kind, hint = fleet.Invalid, "the storage rejected the request: check the schedule's region and the bucket settings"
	case "ObjectLockedByBucketPolicy", "RetentionPolicyNotMet": // Cloudflare R2, Google Cloud Storage
		err = fmt.Errorf("%w: %w", ErrLocked, err)
		kind, hint = fleet.Refused, "it cannot be replaced or deleted until its retention expires; new backups use new files"
	}
	return fleet.Errorf(kind, "storage %s: %w", s.displayURL, err).WithHint("%s", hint)
}

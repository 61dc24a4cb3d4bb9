package page

import (
	"errors"
	"io"
	"mime/multipart"
	"net/http"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// UploadedFile returns the form's field "file" as a stream, for handlers behind WrapUpload. It returns nil if no file was chosen.
func UploadedFile(r *http.Request) (*multipart.Part, error) {
	parts, err := r.MultipartReader()
	if err != nil {
		return nil, nil // a form without files
	}
	for {
		part, err := parts.NextPart()
		if errors.Is(err, io.EOF) {
			return nil, nil
		}
		if err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "read the form: %w", err)
		}
		if part.FormName() == "file" && part.FileName() != "" {
			return part, nil
		}
	}
}

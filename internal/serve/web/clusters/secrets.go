package clusters

import (
	"io"
	"net/http"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// secretsData never holds the secrets themselves.
type secretsData struct {
	ID, Name    string
	InUseReason string // why they cannot be replaced any more, or ""
}

// ReplaceSecrets gives a cluster that does not run yet the secrets of an existing one.
func (s *Site) ReplaceSecrets(w http.ResponseWriter, r *http.Request) error {
	c, err := s.loadCluster(r)
	if err != nil {
		return err
	}
	bundle, err := s.readSecretsBundle(r)
	if err == nil {
		err = page.CheckConfirmation(r, "replace the secrets of cluster "+c.Name, c.Name)
	}
	if err == nil {
		err = s.Manager.ReplaceSecrets(r.Context(), access.Actor(r.Context()), c.ID, bundle)
	}
	if err != nil {
		return s.RejectForm(w, r, s.LoadAccessPage, err)
	}
	return s.RedirectDone(w, r, "/clusters/"+c.ID+"/access", "Replaced the secrets of "+c.Name+": new installs use them")
}

func (s *Site) readSecretsBundle(r *http.Request) ([]byte, error) {
	text, err := readUpload(r)
	if err != nil {
		return nil, err
	}
	if text == nil {
		return nil, fleet.Errorf(fleet.Invalid, "no secrets were provided").WithHint("choose a file, or paste its contents")
	}
	return s.Manager.ExtractSecrets(text)
}

// readUpload returns the secrets that the form has, as a file or pasted, or nil. It removes them from the form, so that no page
// shows them again.
func readUpload(r *http.Request) ([]byte, error) {
	if strings.HasPrefix(r.Header.Get("Content-Type"), "multipart/form-data") {
		if err := r.ParseMultipartForm(page.MaxFormBytes); err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "read the form: %w", err).WithHint("a secrets bundle or machine config is only about 10 kB")
		}
	}

	text := []byte(r.PostFormValue("secrets"))
	r.PostForm.Del("secrets")
	if r.MultipartForm != nil && len(r.MultipartForm.File["file"]) > 0 {
		f, err := r.MultipartForm.File["file"][0].Open()
		if err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "read the file: %w", err)
		}
		defer f.Close()
		uploaded, err := io.ReadAll(f)
		if err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "read the file: %w", err)
		}
		if len(uploaded) > 0 && len(strings.TrimSpace(string(text))) > 0 {
			return nil, fleet.Errorf(fleet.Invalid, "both pasted secrets and a file were provided").WithHint("provide only one")
		}
		text = append(text, uploaded...)
	}

	if len(strings.TrimSpace(string(text))) == 0 {
		return nil, nil
	}
	return text, nil
}

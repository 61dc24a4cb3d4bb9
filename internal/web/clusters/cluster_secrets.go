package clusters

import (
	"io"
	"net/http"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// secretsData is the page of a cluster's secrets. It holds none of them.
type secretsData struct {
	Row   records.ClusterRow
	Begun string // why they cannot be replaced; "" while they may
}

// ClusterSecrets is the page of a cluster's secrets: they are never shown, but can be brought along.
func (s *Site) ClusterSecrets(r *http.Request) (page.View, error) {
	b, err := s.clusterBase(r.Context(), r.PathValue("ref"))
	if err != nil {
		return page.View{}, err
	}
	d := secretsData{Row: b.Row}
	if d.Begun, err = s.Manager.InUseReason(r.Context(), b.Cluster); err != nil {
		return page.View{}, err
	}

	v := clusterView(b, "/secrets")
	v.Body = func([]fleet.LogLine) templ.Component { return secretsTab(d) }
	v.Parts = []page.Part{
		{ID: "cluster-head", Key: page.HashKey(d.Row), Component: clusterHead(d.Row)},
		{ID: "cluster-secrets", Key: page.HashKey([]any{d.Row.Name, d.Begun}), Component: secretsCard(d)},
	}
	v.Commands = []page.Command{
		{
			Label: "Replace its secrets, before it runs", CLI: "cluster replace-secrets " + b.Row.Name + " --secrets @secrets.yaml",
			API: "PUT /api/v1/clusters/" + b.Row.Name + `/secrets {"secrets": "…"}`,
		},
		{Label: "Create a bundle from the machine config of a control plane", CLI: "secrets generate --from-controlplane-config controlplane.yaml -o secrets.yaml", API: ""},
		{Label: "Create a cluster with existing secrets", CLI: "cluster create NAME --endpoint https://HOST:6443 --secrets @secrets.yaml", API: `POST /api/v1/clusters {"name": "NAME", "endpoint": "https://HOST:6443", "secrets": "…"}`},
	}

	return v, nil
}

// ReplaceSecrets gives a cluster that has not begun to run the secrets of one that exists.
func (s *Site) ReplaceSecrets(w http.ResponseWriter, r *http.Request) error {
	c, err := s.Store.Cluster(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	bundle, err := s.broughtSecrets(r)
	if err == nil && bundle == nil {
		err = fleet.Errorf(fleet.Invalid, "no secrets were given").WithHint("choose a file, or paste its contents")
	}
	if err == nil {
		err = page.CheckConfirmation(r, "replace the secrets of cluster "+c.Name, c.Name)
	}
	if err == nil {
		err = s.Manager.ReplaceSecrets(r.Context(), access.Actor(r.Context()), c.ID, bundle)
	}
	if err != nil {
		return s.RejectForm(w, r, s.ClusterSecrets, err)
	}
	return s.RedirectDone(w, r, "/clusters/"+c.ID+"/secrets", "Replaced the secrets of "+c.Name+": its installs use them from now on")
}

// broughtSecrets reads the secrets that a form brings, as a file or pasted, as a bundle; nil if it brings none. They are
// taken out of the form: no page shows them again.
func (s *Site) broughtSecrets(r *http.Request) ([]byte, error) {
	text, err := s.broughtText(r)
	if err != nil || text == nil {
		return nil, err
	}
	return s.Manager.ExtractSecrets(text)
}

// broughtText is the text of broughtSecrets, as it was given.
func (s *Site) broughtText(r *http.Request) ([]byte, error) {
	if strings.HasPrefix(r.Header.Get("Content-Type"), "multipart/form-data") {
		if err := r.ParseMultipartForm(page.MaxFormBytes); err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "read the form: %w", err).WithHint("a secrets bundle has some 10 kB, a machine config not much more")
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
			return nil, fleet.Errorf(fleet.Invalid, "secrets were pasted, and a file was chosen too").WithHint("give one of them")
		}
		text = append(text, uploaded...)
	}

	if len(strings.TrimSpace(string(text))) == 0 {
		return nil, nil
	}
	return text, nil
}

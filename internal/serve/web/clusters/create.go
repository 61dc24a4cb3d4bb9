package clusters

import (
	"net/http"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/manage/takeover"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// LoadCreatePage loads the page that asks how to create a cluster.
func (s *Site) LoadCreatePage(*http.Request) (page.View, error) {
	return page.View{
		Title: "Create cluster", Section: "/clusters", Address: records.CreateClusterPath,
		Body:     func([]fleet.LogLine) templ.Component { return createPage() },
		Commands: []page.Command{{Label: "Create a cluster on new or existing servers", CLI: "up NAME"}},
	}, nil
}

// LoadImportSecretsPage loads the form that creates a cluster from its secrets, without contacting a node.
func (s *Site) LoadImportSecretsPage(r *http.Request) (page.View, error) {
	d, err := s.LoadClusterDefaults(r.Context(), nil)
	return page.View{
		Title: "Import secrets", Section: "/clusters", Address: records.CreateClusterPath + "/secrets",
		Body: func([]fleet.LogLine) templ.Component { return importSecretsPage(d) },
		Commands: []page.Command{{
			Label: "Create a cluster with existing secrets",
			CLI:   "cluster create NAME --endpoint https://HOST:6443 --secrets @secrets.yaml",
			API:   `POST /api/v1/clusters {"name": "NAME", "endpoint": "https://HOST:6443", "secrets": "…"}`,
		}},
	}, err
}

// CreateCluster creates a cluster. If the form has the secrets of an existing one, it continues with the takeover of its nodes.
func (s *Site) CreateCluster(w http.ResponseWriter, r *http.Request) error {
	text, err := readUpload(r)
	if err == nil && text == nil && r.PostForm.Has("import") { // the form of earlier releases also generated secrets
		err = fleet.Errorf(fleet.Invalid, "no secrets were provided").WithHint("choose a file, or paste its contents")
	}
	if err != nil {
		return s.RejectForm(w, r, s.LoadImportSecretsPage, err)
	}
	n, err := field.ReadForm[client.NewCluster](r.PostForm)
	if err != nil {
		return s.RejectForm(w, r, s.LoadImportSecretsPage, err)
	}
	n.Secrets = string(text)
	n.Firewall = field.IsTrue(r.PostFormValue("firewall")) && text == nil // it would refuse secrets
	c, taken, err := takeover.FromConfig(r.Context(), s.Manager, access.Actor(r.Context()), n, strings.TrimSpace(r.PostFormValue("suggested")))
	if err != nil {
		return s.RejectForm(w, r, s.LoadImportSecretsPage, err)
	}
	if text != nil {
		return s.redirectToAdoption(w, r, c, taken)
	}
	return s.RedirectDone(w, r, "/clusters/"+c.ID, "Created "+c.Name+". Add its nodes now")
}

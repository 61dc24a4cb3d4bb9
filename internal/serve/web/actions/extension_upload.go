package actions

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/image/extension"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// Installing an extension takes two pages. The first takes a file or an earlier upload, and leads to the verb's page with its plan.

const (
	uploadAction       = "add-extension"
	uploadFormName     = "upload"
	maxProblemsShown   = 50
	maxEarlierUploads  = 20
	refusedUploadTime  = 20 * time.Second
	uploadPathOfTarget = "/extension/upload"
)

func installExtensionVerbs() []verb.Verb {
	return []verb.Verb{verb.InstallClusterExtension, verb.InstallServerExtension}
}

func uploadPattern(v verb.Verb) string {
	return "/" + string(v.Target()) + "s/{ref}" + uploadPathOfTarget
}

func (req request) uploadURL() string { return req.targetURL() + uploadPathOfTarget }

func (req request) installURL(e fleet.Extension) string {
	return page.ActionURL(req.Verb, req.targetID(), url.Values{"extension": {e.ID()}})
}

// uploadData is the view model of the page that takes an extension.
type uploadData struct {
	Form    page.ActionForm
	Earlier []earlierUpload
	More    int // earlier uploads that are not listed
}

type earlierUpload struct {
	fleet.Extension
	Href string
}

func (s *Site) uploadLoader(v verb.Verb) page.Loader {
	return func(r *http.Request) (page.View, error) {
		req, err := s.loadRequest(r, v)
		if err != nil {
			return page.View{}, err
		}
		uploads, err := s.Store.Extensions(r.Context())
		if err != nil {
			return page.View{}, err
		}

		d := uploadData{More: max(0, len(uploads)-maxEarlierUploads), Form: page.ActionForm{
			Name: uploadFormName, Title: v.Heading(req.targetName()), Post: req.uploadURL(), Back: req.targetURL(), Button: "Upload and validate", Small: true, Upload: true,
			Summary: "Upload a custom extension. The next page shows the plan, and no node changes until you confirm it.",
		}}
		for _, e := range uploads[:len(uploads)-d.More] {
			d.Earlier = append(d.Earlier, earlierUpload{e, req.installURL(e)})
		}

		view := req.inFrame(page.View{Body: func([]fleet.LogLine) templ.Component { return uploadPage(d) }})
		view.Address, view.Commands = req.uploadURL(), []page.Command{listExtensionsCommand()}
		return view, nil
	}
}

// uploadExtension stores the file, and leads to the plan with lint's warnings. If lint finds errors, it leads back with all problems.
func (s *Site) uploadExtension(w http.ResponseWriter, r *http.Request, v verb.Verb) error {
	r.PostForm = url.Values{"form": {uploadFormName}}
	req, err := s.loadRequest(r, v)
	if err != nil {
		return err
	}
	e, warnings, err := s.addExtension(r)
	httpd.DiscardFor(refusedUploadTime, r.Body) // a browser shows no answer before it has sent everything

	if lint, ok := errors.AsType[*extension.LintError](err); ok {
		refusal := page.Notice{Tone: page.Broken, Text: "The extension was rejected.", Hint: "Fix the errors below and upload it again."}
		return s.RedirectWithForm(w, r, req.uploadURL(), page.SentForm{InputOnly: true, Status: http.StatusUnprocessableEntity, Notice: &refusal, Problems: problemNotices(lint.Problems)})
	}
	if err != nil {
		return s.RejectForm(w, r, s.uploadLoader(v), page.AtField("file", err))
	}
	s.DeleteSentForm(r)
	kept := page.Notice{Tone: page.Ok, Text: fmt.Sprintf("Uploaded %s %s. No node has changed yet.", e.Name, e.Version)}
	return s.RedirectWithForm(w, r, req.installURL(e), page.SentForm{InputOnly: true, Notice: &kept, Problems: problemNotices(warnings)})
}

func (s *Site) addExtension(r *http.Request) (fleet.Extension, extension.Problems, error) {
	file, err := page.UploadedFile(r)
	if err != nil {
		return fleet.Extension{}, nil, err
	}
	if file == nil {
		return fleet.Extension{}, nil, fleet.Errorf(fleet.Invalid, "choose the extension’s archive")
	}
	return s.Manager.AddExtension(r.Context(), access.Actor(r.Context()), file)
}

func problemNotices(problems extension.Problems) (all []page.Notice) {
	for _, p := range problems[:min(len(problems), maxProblemsShown)] {
		n := page.Notice{Tone: page.Broken, Text: p.Error(), Hint: p.Hint}
		if p.Warning {
			n.Tone, n.Text = page.Attention, "Warning: "+n.Text
		}
		all = append(all, n)
	}
	if more := len(problems) - maxProblemsShown; more > 0 {
		all = append(all, page.Notice{Tone: page.Attention, Text: fmt.Sprintf("And %d more.", more)})
	}
	return all
}

package clusters

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/policy"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// The policy's next step depends on the image factory's list of releases, which is usually cached. If it is not, the page does
// not wait for it, and its stream adds the answer.
const (
	policyPageTimeout   = 30 * time.Millisecond
	policyStreamTimeout = 2 * time.Second
)

type policyData struct {
	ClusterID string
	Policy    fleet.Policy
	Sentence  string
	Next      policy.Status
	Clusters  []page.Option // candidates for the cluster that goes first
	FileNote  page.FileNote
}

func (s *Site) loadPolicyPart(r *http.Request, c fleet.Cluster, files page.FileParts) (part page.Part, err error) {
	ctx := r.Context()
	d := policyData{ClusterID: c.ID, FileNote: files.Note(c.ID, "policy")}
	if d.Policy, err = s.Store.Policy(ctx, c.ID); err != nil {
		return part, err
	}
	if d.Clusters, err = s.ClusterOptions(ctx, page.Option{Name: "None"}); err != nil {
		return part, err
	}
	d.Sentence = describePolicy(d.Policy, time.Now())
	if d.Policy.Upgrades() || d.Policy.Apply {
		d.Next = s.loadPolicyStatus(r, c, d.Policy)
	}
	return page.NewPart("cluster-policy", d, policyCard), nil
}

func (s *Site) loadPolicyStatus(r *http.Request, c fleet.Cluster, p fleet.Policy) policy.Status {
	timeout := policyPageTimeout
	if page.IsStream(r) {
		timeout = policyStreamTimeout
	}
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()

	status, err := policy.LoadStatus(ctx, s.Operations, c, p)
	if err != nil && page.IsStream(r) {
		status.Summary = "Cannot determine the next step: " + err.Error()
	}
	status.Summary, _, _ = strings.Cut(status.Summary, " To continue:") // the card has a button instead of the command
	status.At = time.Time{}                                             // it may be now, which would change the part's key on every load
	return status
}

// describePolicy returns a sentence such as "Patch releases, Saturdays 02:00–06:00 UTC, next on 26 December."
func describePolicy(p fleet.Policy, now time.Time) string {
	subject := page.OptionName(channelOptions(), string(p.Channel))
	switch {
	case p.Apply && p.Upgrades():
		subject += " and config changes"
	case p.Apply:
		subject = "Config changes, no upgrades"
	case p.Channel == fleet.NoChannel:
		return "Disabled. Talos is upgraded only when you start an upgrade."
	case p.Channel == fleet.PinnedChannel:
		return "Pinned. The cluster stays at its Talos version."
	}

	windows := lists.Map(groupWindows(p.Windows), window.String)
	zone, _ := time.LoadLocation(p.TimeZone) // validated when it was saved
	text := subject + ", " + strings.Join(windows, "; ") + " " + zone.String()
	switch next, found := p.NextWindow(now); {
	case found && next.Contains(now):
		text += ", open now"
	case found:
		text += ", next on " + next.From.Format("2 January")
	}
	if p.Approve && p.Apply {
		text += ". Requires confirmation"
	} else if p.Approve {
		text += ". Each version requires confirmation"
	}
	return text + "."
}

func channelOptions() []page.Option {
	return []page.Option{
		{Value: string(fleet.NoChannel), Name: "Disabled"},
		{Value: string(fleet.PatchChannel), Name: "Patch releases"},
		{Value: string(fleet.MinorChannel), Name: "Patch and minor releases"},
		{Value: string(fleet.PinnedChannel), Name: "Pinned to the current version"},
	}
}

// SetPolicy saves a cluster's policy for automatic upgrades.
func (s *Site) SetPolicy(w http.ResponseWriter, r *http.Request) error {
	settings, err := readPolicy(r)
	if err != nil {
		return s.RejectForm(w, r, s.LoadSettingsPage, err)
	}
	p, err := s.Manager.SetPolicy(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), settings)
	if err != nil {
		return s.RejectForm(w, r, s.LoadSettingsPage, err)
	}
	return s.RedirectDone(w, r, settingsURL(p.ClusterID), "Saved the policy")
}

// readPolicy reads the policy form. Unlike REST, the form accepts a soak time of zero.
func readPolicy(r *http.Request) (client.Policy, error) {
	settings, err := field.ReadForm[client.Policy](r.PostForm)
	if err != nil {
		return settings, err
	}
	if soak, err := fleet.ParseSpan(settings.Soak); err == nil && soak == 0 {
		settings.Soak = ""
	}

	settings.Windows = nil
	for _, w := range readWindows(r.PostForm) {
		settings.Windows = append(settings.Windows, w.policyWindows()...)
	}
	if p := (fleet.Policy{Channel: fleet.Channel(settings.Channel)}); settings.Windows == nil && (p.Upgrades() || settings.Apply) {
		return settings, fleet.Errorf(fleet.Invalid, "the policy has no maintenance window").WithHint("select at least one day")
	}
	return settings, nil
}

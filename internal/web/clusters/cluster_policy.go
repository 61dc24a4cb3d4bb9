package clusters

import (
	"context"
	"net/http"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/field"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// outlookTime is how long a page waits for the list of versions.
const outlookTime = 2 * time.Second

// policyOf reads how a cluster stays current by itself, and what happens next.
func (s *Site) policyOf(ctx context.Context, c fleet.Cluster, d *rolloutsData) (err error) {
	if d.Policy, err = s.Store.Policy(ctx, c.ID); err != nil {
		return err
	}
	if d.Clusters, err = s.ClusterOptions(ctx, page.Option{Value: "", Name: "None"}); err != nil {
		return err
	}
	bounded, cancel := context.WithTimeout(ctx, outlookTime)
	defer cancel()
	if d.Next, err = s.Operations.PolicyStatus(bounded, c, d.Policy); err != nil {
		d.Next.Summary = "What is next is not known now: " + err.Error()
	}
	return ctx.Err()
}

// SetPolicy says how a cluster stays current by itself.
func (s *Site) SetPolicy(w http.ResponseWriter, r *http.Request) error {
	settings, err := readPolicy(r)
	if err != nil {
		return s.RejectForm(w, r, s.ClusterRollouts, err)
	}
	p, err := s.Manager.SetPolicy(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), settings)
	if err != nil {
		return s.RejectForm(w, r, s.ClusterRollouts, err)
	}
	return s.RedirectDone(w, r, "/clusters/"+p.ClusterID+"/rollouts", "Saved the policy: "+p.Summary())
}

// readPolicy reads the policy form. Unlike REST, the form accepts a soak time of zero.
func readPolicy(r *http.Request) (client.Policy, error) {
	settings, err := field.ReadForm[client.Policy](r.PostForm)
	if soak, err := time.ParseDuration(settings.Soak); err == nil && soak == 0 {
		settings.Soak = ""
	}
	return settings, err
}

func channelOptions() []page.Option {
	return []page.Option{
		{Value: "", Name: "Off"},
		{Value: string(fleet.PatchChannel), Name: "Patch releases"},
		{Value: string(fleet.MinorChannel), Name: "Patch and minor releases"},
		{Value: string(fleet.PinnedChannel), Name: "Pinned: it stays at its version"},
	}
}

// orNothing writes a number or a duration for a form: nothing for none.
func orNothing(text string, there bool) string {
	if !there {
		return ""
	}
	return text
}

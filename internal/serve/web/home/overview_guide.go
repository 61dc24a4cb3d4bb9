package home

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/store"
)

// guide asks a new user for an account, and then leads to the install wizard. The zero value is hidden.
type guide struct {
	Shown    bool
	Key      records.SSHKey
	Accounts []string // names
	HasCloud bool     // an account is a Cloud project
	Servers  int
}

const (
	guideForm     = "guide"
	bothProviders = "both"
)

// loadGuide returns the guide, which is hidden once an install has started.
func (s *Site) loadGuide(ctx context.Context, accounts []fleet.Account) (g guide, err error) {
	started, err := s.Store.CountServers(ctx, store.ServerFilter{States: append([]fleet.State{fleet.Installing}, fleet.NodeStates...)})
	if err != nil || started > 0 {
		return g, err
	}
	g = guide{Shown: true, Key: records.PublicSSHKey(s.RescueKey)}
	for _, a := range accounts {
		g.Accounts = append(g.Accounts, a.Name)
		g.HasCloud = g.HasCloud || a.Provider == fleet.HetznerCloud
	}
	g.Servers, err = s.Store.CountServers(ctx, store.ServerFilter{})
	return g, err
}

// AddFirstAccounts adds the guide's Robot account, Cloud account or both, and opens the wizard.
func (s *Site) AddFirstAccounts(w http.ResponseWriter, r *http.Request) error {
	form := r.PostForm
	robot := client.NewAccount{Name: "robot", Provider: client.HetznerRobot, User: strings.TrimSpace(form.Get("user")), Password: form.Get("password")}
	cloud := client.NewAccount{Name: "cloud", Provider: client.HetznerCloud, Token: strings.TrimSpace(form.Get("token"))}
	form.Del("password") // a rejected form is stored
	form.Del("token")

	provider := cmp.Or(form.Get("provider"), client.HetznerRobot)
	if provider != client.HetznerCloud {
		if err := s.addAccount(r.Context(), robot); err != nil {
			return s.RejectForm(w, r, s.Overview, err)
		}
	}
	if provider != client.HetznerRobot {
		form.Set("provider", client.HetznerCloud) // a rejected form must not add the Robot account again
		if err := s.addAccount(r.Context(), cloud); err != nil {
			return s.RejectForm(w, r, s.Overview, err)
		}
	}
	s.DeleteSentForm(r)
	http.Redirect(w, r, "/install", http.StatusSeeOther)
	return nil
}

// addAccount adds n, with a number after its name if the name is taken.
func (s *Site) addAccount(ctx context.Context, n client.NewAccount) error {
	all, err := s.Store.Accounts(ctx)
	if err != nil {
		return err
	}
	base := n.Name
	for i := 2; slices.ContainsFunc(all, func(a fleet.Account) bool { return a.Name == n.Name }); i++ {
		n.Name = base + "-" + strconv.Itoa(i)
	}
	_, err = s.Manager.AddAccount(ctx, access.Actor(ctx), n)
	return err
}

package records

import (
	"net/http"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

func AccountStatus(a fleet.Account) page.Status {
	if a.Provider == fleet.Manual {
		return page.Status{Tone: page.Ok, Label: "Manual", Detail: ""}
	}
	if a.Problem != "" {
		return page.Status{Tone: page.Broken, Label: "Problem", Detail: a.Problem}
	}
	if a.SyncedAt.IsZero() {
		return page.Status{Tone: page.Attention, Label: "Not synced", Detail: "Sync it to list its servers"}
	}
	return page.Status{Tone: page.Ok, Label: "Connected", Detail: ""}
}

// ParseAccountForm reads a new account from r. It removes the secrets from the form, so that a rejected form does not show them again.
func ParseAccountForm(r *http.Request) (client.NewAccount, error) {
	n, err := field.ReadForm[client.NewAccount](r.PostForm)
	if n.Provider == client.HetznerRobot {
		n.Token = ""
	} else {
		n.User, n.Password = "", ""
	}
	r.PostForm.Del("password")
	r.PostForm.Del("token")
	return n, err
}

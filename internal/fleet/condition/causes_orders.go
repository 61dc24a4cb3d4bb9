package condition

import (
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// UnknownServers names the servers of an account that have the manager's label and no order.
type UnknownServers struct {
	AccountID string    `json:"account"`
	Account   string    `json:"-"` // its name
	Names     []string  `json:"names"`
	Since     time.Time `json:"since"`
}

func unknownServersCause(u UnknownServers) Cause {
	c := Cause{
		ID: "unknown-servers/" + u.AccountID, Kind: KindAccount, Level: Attention, Since: u.Since, Began: u.Since,
		Fact:     "The manager has had no order for " + listNames(u.Names) + " of account " + u.Account,
		Meaning:  "It has created such servers, and they cost money. Its database may have been restored. Groups order nothing in this account until each is taken over or deleted.",
		Remedies: []Remedy{newRemedy("See what is left over", "", fleet.Command("account leftovers", u.Account))},
	}
	c.raise(c.ID, false)
	return c
}

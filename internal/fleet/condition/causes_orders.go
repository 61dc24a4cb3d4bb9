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
		Meaning:  "The manager created these servers, and they are billed. Its database may have been restored. Node pools order nothing in this account until each is adopted or deleted.",
		Remedies: []Remedy{newRemedy("View orphaned resources", "", fleet.Command("account leftovers", u.Account))},
	}
	c.raise(c.ID, false)
	return c
}

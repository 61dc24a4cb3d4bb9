package up

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	// answerNew chooses new Cloud servers where up asks for servers.
	answerNew = "new"
	// minMemoryGB is what Talos recommends for a control plane.
	minMemoryGB = 4
)

// errWantsNewServers ends the questions for servers that exist.
var errWantsNewServers = errors.New("new servers are wanted")

// offersNewServers reports whether the question for servers may be answered with new ones.
func (u *upRun) offersNewServers(ctx context.Context, c serverChoice) bool {
	if !u.mayAskForOrders() || slices.Contains(namesOf(c.free), answerNew) {
		return false
	}
	_, err := u.client.Catalog(ctx, u.payingAccount())
	return err == nil
}

// askForMissingCloudFlags shows today's types and prices, and asks for what the flags leave open. size counts the cluster's servers.
func (u *upRun) askForMissingCloudFlags(ctx context.Context, size int) error {
	f := &u.flags.Cloud
	if f.ServerType == "" || len(f.Locations) == 0 {
		catalog, err := u.client.Catalog(ctx, u.payingAccount())
		if err != nil {
			return err
		}
		if err := u.askForLocation(ctx, catalog); err != nil {
			return err
		}
		if err := u.askForType(ctx, catalog); err != nil {
			return err
		}
	}
	if f.Count > 0 {
		return nil
	}

	if size == 0 {
		u.Notef("\nTwo servers give you a control plane and a worker. Larger clusters get three\ncontrol planes and tolerate losing one: choose at least four to have a worker.")
	}
	proposal := strconv.Itoa(max(2, size+1))
	_, err := u.askWithDefault(ctx, "Number of servers in cluster "+u.cluster.Name, proposal, func(answer string) error {
		if f.Count, _ = strconv.Atoi(answer); f.Count <= size {
			return fmt.Errorf("enter a number of at least %d, or press Ctrl-C to exit", size+1)
		}
		return nil
	})
	return err
}

func (u *upRun) askForLocation(ctx context.Context, catalog client.Catalog) error {
	f := &u.flags.Cloud
	var locations []string
	for _, t := range catalog.Types {
		for _, o := range t.Offers {
			if (f.ServerType == "" || f.ServerType == t.Name) && !slices.Contains(locations, o.Location) {
				locations = append(locations, o.Location)
			}
		}
	}
	if len(f.Locations) > 0 || len(locations) == 0 { // the quote names what is wrong
		return nil
	}

	u.Notef("\nLocations: %s", term.StripControlChars(strings.Join(locations, ", ")))
	location, err := u.askForOneOf(ctx, "Location", locations[0], locations)
	f.Locations = []string{location}
	return err
}

// askForType lists the types of the first location, the cheapest first, and proposes the cheapest that is fit for a control plane.
func (u *upRun) askForType(ctx context.Context, catalog client.Catalog) (err error) {
	f := &u.flags.Cloud
	if f.ServerType != "" {
		return nil
	}
	if len(f.Locations) == 0 {
		return fleet.Errorf(fleet.NotFound, "no server types are available to account %s", catalog.Account)
	}
	types := typesSoldIn(catalog, f.Locations[0])
	if len(types) == 0 {
		return fleet.Errorf(fleet.Invalid, "no server types are available in %q", f.Locations[0]).WithHint("omit --location to choose from a list")
	}

	u.Notef("\nServer types in %s, at current prices:", f.Locations[0])
	t := term.NewTable(u.Err)
	t.Row("  TYPE", "CPU", "MEMORY", "DISK", "NET/MONTH")
	for _, s := range types {
		price := s.Offers[0].Monthly.Net + " " + s.Offers[0].Monthly.Currency
		if s.Offers[0].SoldOut {
			price += " (reported as sold out)"
		}
		cpu := fmt.Sprintf("%d %s", s.Cores, s.Architecture)
		if s.Dedicated {
			cpu += ", dedicated"
		}
		t.Row("  "+s.Name, cpu, fmt.Sprintf("%g GB", s.MemoryGB), fmt.Sprintf("%d GB", s.DiskGB), price)
	}
	if err := t.Flush(); err != nil {
		return err
	}

	proposal := slices.IndexFunc(types, func(s client.ServerType) bool {
		return s.MemoryGB >= minMemoryGB && s.Architecture == string(fleet.AMD64) && !s.Offers[0].SoldOut
	})
	f.ServerType, err = u.askForOneOf(ctx, "Server type", types[max(0, proposal)].Name, lists.Map(types, func(s client.ServerType) string { return s.Name }))
	return err
}

// typesSoldIn returns the types of a location with only that offer, the cheapest first.
func typesSoldIn(catalog client.Catalog, location string) (types []client.ServerType) {
	for _, t := range catalog.Types {
		if i := slices.IndexFunc(t.Offers, func(o client.Offer) bool { return o.Location == location }); i >= 0 {
			t.Offers = t.Offers[i : i+1]
			types = append(types, t)
		}
	}
	slices.SortStableFunc(types, func(a, b client.ServerType) int {
		switch x, y := fleet.Price(a.Offers[0].Monthly), fleet.Price(b.Offers[0].Monthly); {
		case x.Exceeds(y):
			return 1
		case y.Exceeds(x):
			return -1
		}
		return 0
	})
	return types
}

func (u *upRun) askForOneOf(ctx context.Context, question, proposal string, choices []string) (string, error) {
	return u.askWithDefault(ctx, question, proposal, func(answer string) error {
		if !slices.Contains(choices, answer) {
			return fmt.Errorf("%q is not in the list", answer)
		}
		return nil
	})
}

// askWithDefault asks again after each mistake. Enter takes the proposal.
func (u *upRun) askWithDefault(ctx context.Context, question, proposal string, check func(answer string) error) (string, error) {
	for {
		answer, err := u.PromptOptional(ctx, question+" ["+proposal+"]: ")
		if err != nil {
			return "", err
		}
		if answer == "" {
			answer = proposal
		}
		if err = check(answer); err == nil {
			return answer, nil
		}
		u.Notef("%s", err)
	}
}

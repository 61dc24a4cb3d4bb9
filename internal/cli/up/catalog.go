package up

import (
	"cmp"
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
	"github.com/talos-manager/talos-manager/internal/fleet/placement"
)

// answerNew chooses new Cloud servers where up asks for servers.
const answerNew = "new"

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
		if err := u.askForLocations(ctx, catalog, size == 0); err != nil {
			return err
		}
		if err := u.askForType(ctx, catalog); err != nil {
			return err
		}
	}
	if f.Count > 0 {
		return nil
	}

	proposal := strconv.Itoa(size + 1)
	if size == 0 {
		proposal = strconv.Itoa(placement.ControlPlanes)
		u.Notef("\nTwo servers give you a control plane and a worker. Larger clusters get three\ncontrol planes and tolerate losing one: choose at least four to have a worker.")
	}
	_, err := u.askWithDefault(ctx, "Number of servers in cluster "+u.cluster.Name, proposal, func(answer string) error {
		if f.Count, _ = strconv.Atoi(answer); f.Count <= size {
			return fmt.Errorf("enter a number of at least %d, or press Ctrl-C to exit", size+1)
		}
		return nil
	})
	return err
}

func (u *upRun) askForLocations(ctx context.Context, catalog client.Catalog, isNew bool) error {
	f := &u.flags.Cloud
	isWanted := func(t client.ServerType) bool { return f.ServerType == "" || f.ServerType == t.Name }
	types := lists.Filter(catalog.Types, isWanted)
	var locations []string
	for _, t := range types {
		for _, o := range t.Offers {
			if !slices.Contains(locations, o.Location) {
				locations = append(locations, o.Location)
			}
		}
	}
	if len(f.Locations) > 0 || len(locations) == 0 { // the quote names what is wrong
		return nil
	}

	proposal := locations[0]
	if isNew {
		proposal = strings.Join(placement.Locations(types), ",")
	}
	u.Notef("\nServers are spread across one or more of: %s", term.StripControlChars(strings.Join(locations, ", ")))
	_, err := u.askWithDefault(ctx, "Locations", proposal, func(answer string) error {
		f.Locations = strings.Fields(strings.ReplaceAll(answer, ",", " "))
		if len(placement.TypesIn(types, f.Locations)) == 0 {
			return fmt.Errorf("no server type is offered in %q: choose other locations from the list", answer)
		}
		return nil
	})
	return err
}

// askForType lists the types that all locations have, the cheapest first, and proposes the cheapest that is fit for a control plane.
func (u *upRun) askForType(ctx context.Context, catalog client.Catalog) (err error) {
	f := &u.flags.Cloud
	if f.ServerType != "" {
		return nil
	}
	if len(f.Locations) == 0 {
		return fleet.Errorf(fleet.NotFound, "no server types are available to account %s", catalog.Account)
	}
	types, where := placement.TypesIn(catalog.Types, f.Locations), strings.Join(f.Locations, ", ")
	if len(types) == 0 {
		return fleet.Errorf(fleet.Invalid, "no server types are available in %q", where).WithHint("omit --location to choose from a list")
	}

	u.Notef("\nServer types in %s, at current prices:", where)
	t := term.NewTable(u.Err)
	t.Row("  TYPE", "CPU", "MEMORY", "DISK", "NET/MONTH")
	for _, s := range types {
		price := s.Offers[0].Monthly.Net + " " + s.Offers[0].Monthly.Currency
		if placement.IsSoldOut(s) {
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

	names := lists.Map(types, func(s client.ServerType) string { return s.Name })
	f.ServerType, err = u.askForOneOf(ctx, "Server type", cmp.Or(placement.Type(types), names[0]), names)
	return err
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

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"
)

// collections are the kinds of resources that an empty project has none of, in the order of deletion.
var collections = []string{
	"servers", "load_balancers", "volumes", "primary_ips", "floating_ips", "networks", "firewalls", "placement_groups",
	"certificates", "images",
}

// A project is the Cloud project under test. It uses none of the product's drivers.
type project struct {
	api *hcloud.Client
	// recorded holds random identifiers of this run: the cluster's name and ID, and the Service's UID. A resource belongs
	// to the run only if its name or a label has one of them.
	recorded []string
}

type resource struct {
	collection string

	ID     int64             `json:"id"`
	Name   string            `json:"name"`
	Labels map[string]string `json:"labels"`
}

func (r resource) path() string   { return fmt.Sprintf("/%s/%d", r.collection, r.ID) }
func (r resource) String() string { return fmt.Sprintf("%s (%s)", r.Name, r.path()) }

func openProject(token, cluster string) *project {
	endpoint := cmp.Or(os.Getenv("HCLOUD_ENDPOINT"), hcloud.Endpoint)
	return &project{hcloud.NewClient(hcloud.WithToken(token), hcloud.WithEndpoint(endpoint)), []string{cluster}}
}

func (p *project) record(id string) {
	if id != "" {
		p.recorded = append(p.recorded, id)
	}
}

func (p *project) isRecorded(r resource) bool {
	labels := slices.Collect(maps.Values(r.Labels))
	return slices.ContainsFunc(p.recorded, func(id string) bool {
		return strings.Contains(r.Name, id) || slices.Contains(labels, id)
	})
}

func (p *project) checkEmpty(ctx context.Context) error {
	_, found, err := p.list(ctx)
	if err == nil && len(found) > 0 {
		return fmt.Errorf("the project is not empty: it has %v. Create a new project for this test", found)
	}
	return err
}

// list returns the first page of each collection, which has room for several runs.
func (p *project) list(ctx context.Context) (own, foreign []resource, err error) {
	for _, collection := range collections {
		found, err := p.firstPage(ctx, collection)
		if err != nil {
			return nil, nil, fmt.Errorf("list %s: %w", collection, err)
		}
		for _, r := range found {
			if r.collection = collection; p.isRecorded(r) {
				own = append(own, r)
			} else {
				foreign = append(foreign, r)
			}
		}
	}
	return own, foreign, nil
}

func (p *project) firstPage(ctx context.Context, collection string) (found []resource, err error) {
	path := "/" + collection + "?per_page=50"
	if collection == "images" { // the others are Hetzner's
		path += "&type=snapshot"
	}
	request, err := p.api.NewRequest(ctx, http.MethodGet, path, nil)
	if err != nil {
		return nil, err
	}
	var page map[string]json.RawMessage
	if _, err := p.api.Do(request, &page); err != nil {
		return nil, err
	}
	err = json.Unmarshal(page[collection], &found)
	return found, err
}

func (p *project) delete(ctx context.Context, all []resource) error {
	var failures []error
	for _, r := range all {
		request, err := p.api.NewRequest(ctx, http.MethodDelete, r.path(), nil)
		if err == nil {
			_, err = p.api.Do(request, nil)
		}
		failures = append(failures, err)
	}
	return errors.Join(failures...)
}

// describeAppCost states what Kubernetes buys for the application, in addition to the quote of up.
func (p *project) describeAppCost(ctx context.Context, location string) (string, error) {
	prices, _, err := p.api.Pricing.Get(ctx)
	if err != nil {
		return "", err
	}
	for _, t := range prices.LoadBalancerTypes {
		for _, price := range t.Pricings {
			if t.LoadBalancerType.Name == "lb11" && price.Location.Name == location {
				return fmt.Sprintf("The application adds a load balancer for %.4s plus its IPv4 address, and a 10 GB volume for %.6s per GB "+
					"(%s net per month).", price.Monthly.Net, prices.Volume.PerGBMonthly.Net, prices.Currency), nil
			}
		}
	}
	return "", fmt.Errorf("the API has no price for a load balancer in %s", location)
}

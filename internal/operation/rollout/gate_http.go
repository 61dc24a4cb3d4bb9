package rollout

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/publicnet"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

const httpGateTimeout = 10 * time.Second

// checkHTTPGate reports whether the gate's URL answers with the wanted status. Anyone who can set gates could reach what the
// manager reaches. So it keeps only the status and the time, follows no redirect, and avoids networks that only the manager can
// see.
func (c *Controller) checkHTTPGate(ctx context.Context, cluster fleet.Cluster, g fleet.Gate) (bool, string, error) {
	nodes, err := c.ops.Store.Servers(ctx, store.ServerFilter{ClusterID: cluster.ID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return false, "", err
	}
	var nodeAddrs []string
	for _, s := range nodes {
		nodeAddrs = append(nodeAddrs, s.Assignment.PrivateIP, s.Address())
	}
	ctx, cancel := context.WithTimeout(ctx, httpGateTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, g.URL, nil)
	if err != nil {
		return false, "", err
	}
	request.Header.Set("User-Agent", "talos-manager")
	client := http.Client{
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return c.dialPublic(ctx, network, addr, nodeAddrs)
		}},
	}
	start := time.Now()
	response, err := client.Do(request)
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		return false, urlErr.Err.Error(), nil // without the URL, which the gate already shows
	}
	if err != nil {
		return false, "", err
	}
	defer response.Body.Close()
	return response.StatusCode == g.Status, fmt.Sprintf("%d after %d ms", response.StatusCode, time.Since(start).Milliseconds()), nil
}

// dialPublic connects to a public address or to one of nodeAddrs.
func (c *Controller) dialPublic(ctx context.Context, network, addr string, nodeAddrs []string) (net.Conn, error) {
	conn, err := publicnet.Dialer{Dial: c.ops.Dial, Allowed: nodeAddrs}.DialContext(ctx, network, addr)
	if errors.Is(err, publicnet.ErrPrivate) {
		host, _, _ := net.SplitHostPort(addr)
		return nil, fleet.Errorf(fleet.Refused,
			"%s is in a private network: a gate can only call public addresses and the cluster's nodes", host)
	}
	return conn, err
}

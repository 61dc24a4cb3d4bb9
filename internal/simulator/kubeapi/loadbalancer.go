package kubeapi

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"
	corev1 "k8s.io/api/core/v1"
)

// This file simulates the Service controller of hcloud-cloud-controller-manager 1.35, without a Robot login.

const (
	cloudControllerImage = "hcloud-cloud-controller-manager"
	labelServiceUID      = "hcloud-ccm/service-uid"
	balancerAnnotations  = "load-balancer.hetzner.cloud/"
	balancerFinalizer    = "service.kubernetes.io/load-balancer-cleanup"
)

// balancerSync is the outcome of the last attempt to sync a Service.
type balancerSync struct{ inputs, failure string }

// syncLoadBalancers calls Hetzner only after a change or a failure, so it does not notice changes made there.
func (c *cluster) syncLoadBalancers() {
	for _, s := range listTyped[*corev1.Service](c, services, "") {
		if !wantsBalancer(s) && !slices.Contains(s.Finalizers, balancerFinalizer) {
			continue
		}
		client := c.findCloudClient(cloudControllerImage)
		if client == nil {
			return
		}
		b := &serviceBalancer{cloudClient: client, service: s}
		targets := b.targetsAmong(listTyped[*corev1.Node](c, nodes, ""))
		last, next := c.balancerSyncs[s.UID], balancerSync{inputs: fmt.Sprint(client.pod, s.ResourceVersion, targets)}
		if last == next {
			continue
		}

		if err := c.syncLoadBalancer(b, targets); err != nil {
			next.failure = err.Error()
		}
		if next.failure != "" && next.failure != last.failure {
			c.recordEvent(s, "service-controller", corev1.EventTypeWarning, "SyncLoadBalancerFailed", "%s", next.failure)
		}
		c.balancerSyncs[s.UID] = next
	}
}

func wantsBalancer(s *corev1.Service) bool {
	return s.Spec.Type == corev1.ServiceTypeLoadBalancer && s.Spec.LoadBalancerClass == nil && s.DeletionTimestamp == nil
}

func (c *cluster) syncLoadBalancer(b *serviceBalancer, targets []balancerTarget) error {
	if err := b.find("label_selector", labelServiceUID+"="+string(b.service.UID)); err != nil {
		return err
	}
	if !wantsBalancer(b.service) {
		return c.deleteLoadBalancer(b)
	}

	updateTyped(c, services, b.service, func(s *corev1.Service) {
		if !slices.Contains(s.Finalizers, balancerFinalizer) {
			s.Finalizers = append(s.Finalizers, balancerFinalizer)
		}
	})
	for _, step := range []func() error{b.adoptOrCreate, b.joinNetwork, b.syncPorts} {
		if err := step(); err != nil {
			return err
		}
	}
	if err := b.syncTargets(targets); err != nil {
		return err
	}
	updateTyped(c, services, b.service, func(s *corev1.Service) { s.Status.LoadBalancer.Ingress = b.ingress() })
	return nil
}

// deleteLoadBalancer leaves a protected one behind.
func (c *cluster) deleteLoadBalancer(b *serviceBalancer) error {
	if b.ID != 0 && !b.Protection.Delete {
		if err := b.call("DELETE", b.path(), nil, nil); err != nil {
			return err
		}
	}
	updateTyped(c, services, b.service, func(s *corev1.Service) {
		s.Finalizers = slices.DeleteFunc(s.Finalizers, func(f string) bool { return f == balancerFinalizer })
		s.Status.LoadBalancer.Ingress = nil
	})
	return nil
}

// serviceBalancer is a Service and its load balancer, whose ID is 0 until it is found or created.
type serviceBalancer struct {
	*cloudClient
	schema.LoadBalancer
	service *corev1.Service
}

// setting returns the Service's annotation, or else the controller's default.
func (b *serviceBalancer) setting(name string) string {
	variable := "HCLOUD_LOAD_BALANCERS_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
	return cmp.Or(b.service.Annotations[balancerAnnotations+name], b.env[variable])
}

func (b *serviceBalancer) path() string { return fmt.Sprint("/load_balancers/", b.ID) }

func (b *serviceBalancer) act(action string, body any) error {
	return b.call("POST", b.path()+"/actions/"+action, body, nil)
}

func (b *serviceBalancer) find(filter, value string) error {
	var found schema.LoadBalancerListResponse
	err := b.call("GET", "/load_balancers?"+filter+"="+url.QueryEscape(value), nil, &found)
	if len(found.LoadBalancers) > 0 {
		b.LoadBalancer = found.LoadBalancers[0]
	}
	return err
}

func (b *serviceBalancer) adoptOrCreate() error {
	if b.ID != 0 {
		return nil
	}
	uid := string(b.service.UID)
	name := cmp.Or(b.setting("name"), "a"+strings.ReplaceAll(uid, "-", "")[:31])
	if err := b.find("name", name); err != nil {
		return err
	}
	if b.ID != 0 {
		b.Labels[labelServiceUID] = uid
		return b.call("PUT", b.path(), schema.LoadBalancerUpdateRequest{Labels: &b.Labels}, nil)
	}

	if b.setting("location") == "" {
		return errors.New("the load balancer has no location")
	}
	var created schema.LoadBalancerCreateResponse
	err := b.call("POST", "/load_balancers", schema.LoadBalancerCreateRequest{
		Name: name, LoadBalancerType: schema.IDOrName{Name: cmp.Or(b.setting("type"), "lb11")},
		Location: new(b.setting("location")), Labels: &map[string]string{labelServiceUID: uid},
	}, &created)
	b.LoadBalancer = created.LoadBalancer
	return err
}

func (b *serviceBalancer) joinNetwork() error {
	if b.env["HCLOUD_NETWORK"] == "" || len(b.PrivateNet) > 0 {
		return nil
	}
	id, err := strconv.ParseInt(b.env["HCLOUD_NETWORK"], 10, 64)
	if err != nil {
		return err
	}
	return b.act("attach_to_network", schema.LoadBalancerActionAttachToNetworkRequest{Network: id})
}

func (b *serviceBalancer) syncPorts() error {
	obsolete := map[int]bool{}
	for _, s := range b.Services {
		obsolete[s.ListenPort] = true
	}
	var errs []error
	for _, p := range b.service.Spec.Ports {
		port, action := int(p.Port), "add_service"
		if obsolete[port] {
			action = "update_service"
		}
		delete(obsolete, port)
		errs = append(errs, b.act(action, schema.LoadBalancerActionAddServiceRequest{
			Protocol: "tcp", ListenPort: &port, DestinationPort: new(int(p.NodePort)),
		}))
	}
	for port := range obsolete {
		errs = append(errs, b.act("delete_service", schema.LoadBalancerDeleteServiceRequest{ListenPort: port}))
	}
	return errors.Join(errs...)
}

// balancerTarget is a Cloud server, or the IP of a dedicated one.
type balancerTarget struct {
	server    int64
	isPrivate bool
	ip        string
}

// targetsAmong ignores whether a node is cordoned or Ready. Source: cloud-provider, controllers/service.
func (b *serviceBalancer) targetsAmong(all []*corev1.Node) (targets []balancerTarget) {
	isPrivate := b.setting("use-private-ip") == "true"
	for _, n := range all {
		if value, isLabeled := n.Labels[corev1.LabelNodeExcludeBalancers]; isLabeled && value != "false" {
			continue
		}
		scheme, number, _ := strings.Cut(n.Spec.ProviderID, "://")
		id, _ := strconv.ParseInt(number, 10, 64)
		switch {
		case scheme == "hcloud":
			targets = append(targets, balancerTarget{server: id, isPrivate: isPrivate})
		case scheme == "hrobot" && isPrivate && b.env["ROBOT_ENABLED"] == "true":
			targets = append(targets, balancerTarget{ip: nodeAddress(n, corev1.NodeInternalIP)})
		}
	}
	return targets
}

// syncTargets stops at the first target that Hetzner refuses.
func (b *serviceBalancer) syncTargets(want []balancerTarget) error {
	var have []balancerTarget
	for _, t := range b.Targets {
		switch {
		case t.Server != nil:
			have = append(have, balancerTarget{server: t.Server.ID, isPrivate: t.UsePrivateIP})
		case t.IP != nil:
			have = append(have, balancerTarget{ip: t.IP.IP})
		}
	}
	if err := b.actOnTargets("remove_target", have, want); err != nil {
		return err
	}
	return b.actOnTargets("add_target", want, have)
}

func (b *serviceBalancer) actOnTargets(action string, targets, except []balancerTarget) error {
	for _, t := range targets {
		if slices.Contains(except, t) {
			continue
		}
		body := map[string]any{"type": "ip", "ip": map[string]any{"ip": t.ip}}
		if t.ip == "" {
			body = map[string]any{"type": "server", "server": map[string]any{"id": t.server}, "use_private_ip": t.isPrivate}
		}
		if err := b.act(action, body); err != nil {
			return err
		}
	}
	return nil
}

func (b *serviceBalancer) ingress() []corev1.LoadBalancerIngress {
	all := []corev1.LoadBalancerIngress{{IP: b.PublicNet.IPv4.IP}, {IP: b.PublicNet.IPv6.IP}}
	if len(b.PrivateNet) > 0 && b.setting("disable-private-ingress") != "true" {
		all = append(all, corev1.LoadBalancerIngress{IP: b.PrivateNet[0].IP})
	}
	return all
}

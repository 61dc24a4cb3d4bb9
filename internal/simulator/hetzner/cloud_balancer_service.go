package hetzner

import (
	"cmp"
	"slices"

	"github.com/hetznercloud/hcloud-go/v2/hcloud/schema"
)

// serviceRequest is the body of add_service and update_service.
type serviceRequest = schema.LoadBalancerActionAddServiceRequest

// serviceAt returns the index of the service that listens on a port, or -1.
func (b *loadBalancer) serviceAt(port int) int {
	return slices.IndexFunc(b.services, func(s schema.LoadBalancerService) bool { return s.ListenPort == port })
}

// addService stores the requested health check, but targets are checked only by a connection to the destination port.
func (b *loadBalancer) addService(in serviceRequest) (func(), response) {
	switch {
	case in.Protocol != "tcp" || in.ListenPort == nil || in.DestinationPort == nil:
		return nil, invalidField("protocol", "must be tcp, with listen_port and destination_port")
	case b.serviceAt(*in.ListenPort) >= 0:
		return nil, unprocessable("source_port_already_used", "the source port is already used")
	case len(b.services) >= lb11.MaxServices:
		return nil, limitExceeded("services per load balancer")
	}
	return func() {
		s := schema.LoadBalancerService{Protocol: "tcp", ListenPort: *in.ListenPort}
		b.services = append(b.services, changedService(s, in))
		b.listen(s.ListenPort)
	}, response{}
}

func (b *loadBalancer) updateService(in serviceRequest) (func(), response) {
	if in.ListenPort == nil || cmp.Or(in.Protocol, "tcp") != "tcp" {
		return nil, invalidField("protocol", "must be tcp, with listen_port")
	}
	i := b.serviceAt(*in.ListenPort)
	if i < 0 {
		return nil, notFound("service")
	}
	return func() { b.services[i] = changedService(b.services[i], in) }, response{}
}

func changedService(s schema.LoadBalancerService, in serviceRequest) schema.LoadBalancerService {
	s.DestinationPort = *cmp.Or(in.DestinationPort, &s.DestinationPort)
	s.Proxyprotocol = *cmp.Or(in.Proxyprotocol, &s.Proxyprotocol)
	check := *cmp.Or(s.HealthCheck, &schema.LoadBalancerServiceHealthCheck{
		Protocol: "tcp", Interval: int(healthInterval.Seconds()), Timeout: 10, Retries: 3,
	})
	if check.Port, s.HealthCheck = s.DestinationPort, &check; in.HealthCheck == nil {
		return s
	}
	want := in.HealthCheck
	check.Protocol, check.Interval = cmp.Or(want.Protocol, check.Protocol), *cmp.Or(want.Interval, &check.Interval)
	check.Timeout, check.Retries = *cmp.Or(want.Timeout, &check.Timeout), *cmp.Or(want.Retries, &check.Retries)
	if h := want.HTTP; h != nil {
		check.HTTP = &schema.LoadBalancerServiceHealthCheckHTTP{
			Path: *cmp.Or(h.Path, new("/")), TLS: *cmp.Or(h.TLS, new(false)), StatusCodes: *cmp.Or(h.StatusCodes, &[]string{"2??", "3??"}),
		}
	}
	return s
}

func (b *loadBalancer) deleteService(in schema.LoadBalancerDeleteServiceRequest) (func(), response) {
	i := b.serviceAt(in.ListenPort)
	if i < 0 {
		return nil, notFound("service")
	}
	return func() {
		b.services = slices.Delete(b.services, i, i+1)
		if l := b.listeners[in.ListenPort]; l != nil {
			l.Close()
			delete(b.listeners, in.ListenPort)
		}
	}, response{}
}

package hetzner

import "github.com/hetznercloud/hcloud-go/v2/hcloud/schema"

// certificate is a managed certificate that is never issued.
type certificate struct {
	resourceMeta
	domains []string
}

func newCertificate(c *cloudCall, meta resourceMeta) (resource, response) {
	in, errResp, ok := decodeBody[schema.CertificateCreateRequest](c)
	switch {
	case !ok:
		return nil, errResp
	case in.Type != "managed" || len(in.DomainNames) == 0:
		return nil, invalidField("type", "must be managed, with domain_names")
	}
	return &certificate{resourceMeta: meta, domains: in.DomainNames}, response{}
}

func (c *certificate) view([]*cloudServer) any {
	return schema.Certificate{
		ID: c.ID, Name: c.Name, Labels: c.Labels, Created: c.Created, Type: "managed", DomainNames: c.domains,
		Status: &schema.CertificateStatusRef{Issuance: "pending", Renewal: "unavailable"},
		UsedBy: []schema.CertificateUsedByRef{},
	}
}

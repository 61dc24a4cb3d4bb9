package app

import (
	"context"
	"encoding/base64"
	"net/mail"
	"strings"

	"golang.org/x/crypto/acme"
	"golang.org/x/crypto/acme/autocert"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// parseACMEBinding parses the external account binding. CAs show its key in either base64 alphabet, with or without padding.
func (p *settingsParser) parseACMEBinding() *acme.ExternalAccountBinding {
	id, text := p.values["acme-eab-key-id"], p.values["acme-eab-hmac-key"]
	if (id == "") != (text == "") {
		p.fail("acme-eab-hmac-key", "acme-eab-key-id and acme-eab-hmac-key must be set together")
	}
	if id == "" {
		return nil
	}
	key, err := base64.RawURLEncoding.DecodeString(strings.NewReplacer("+", "-", "/", "_", "=", "").Replace(text))
	if err != nil {
		p.fail("acme-eab-hmac-key", "not valid base64")
	}
	return &acme.ExternalAccountBinding{KID: id, Key: key}
}

// firstEmailAddress returns the first address of a list without its display name. CAs reject any other form of contact.
func firstEmailAddress(list string) string {
	all, err := mail.ParseAddressList(list)
	if err != nil || len(all) == 0 {
		return list
	}
	return all[0].Address
}

// acmeCache stores certificates in the database, so that all replicas share them and any replica can answer a challenge.
type acmeCache struct{ *store.Store }

// Get implements autocert.Cache.
func (c acmeCache) Get(ctx context.Context, key string) ([]byte, error) {
	value, err := c.Secret(ctx, "acme/"+key)
	if fleet.KindOf(err) == fleet.NotFound {
		return nil, autocert.ErrCacheMiss
	}
	return []byte(value), err
}

// Put implements autocert.Cache.
func (c acmeCache) Put(ctx context.Context, key string, data []byte) error {
	return c.SetSecret(ctx, "acme/"+key, string(data))
}

// Delete implements autocert.Cache.
func (c acmeCache) Delete(ctx context.Context, key string) error {
	return c.RemoveSecret(ctx, "acme/"+key)
}

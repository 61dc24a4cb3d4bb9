package hetzner

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"
)

// robotKey is an account's SSH key. The API identifies it by its MD5 fingerprint.
type robotKey struct {
	name        string
	fingerprint string
	public      ssh.PublicKey
	created     time.Time
}

func (k *robotKey) view(r *Robot, withData bool) map[string]any {
	kind, size := keyTypeAndSize(k.public)
	v := map[string]any{"name": k.name, "fingerprint": k.fingerprint, "type": kind, "size": size, "created_at": r.formatTime(k.created)}
	if withData { // Robot returns the key without its comment
		v["data"] = strings.TrimSpace(string(ssh.MarshalAuthorizedKey(k.public)))
	}
	return v
}

func (a *account) findKey(fingerprint string) *robotKey {
	i := slices.IndexFunc(a.keys, func(k *robotKey) bool { return k.fingerprint == fingerprint })
	if i < 0 {
		return nil
	}
	return a.keys[i]
}

// findKeys returns the keys with the given fingerprints, or false if one is unknown.
func (a *account) findKeys(fingerprints []string) ([]*robotKey, bool) {
	var all []*robotKey
	for _, f := range fingerprints {
		k := a.findKey(f)
		if k == nil {
			return nil, false
		}
		all = append(all, k)
	}
	return all, true
}

func (r *Robot) withKey(handle func(*robotCall, *robotKey) response) func(*robotCall) response {
	return func(c *robotCall) response {
		k := c.findKey(c.args[0])
		if k == nil {
			return robotErrorResponse(http.StatusNotFound, "NOT_FOUND", "key not found")
		}
		return handle(c, k)
	}
}

func (r *Robot) listKeys(c *robotCall) response {
	var all []any
	for _, k := range c.keys {
		all = append(all, envelope("key", k.view(r, true)))
	}
	return r.listResponse("/key", all)
}

func (r *Robot) getKey(_ *robotCall, k *robotKey) response {
	return okResponse(envelope("key", k.view(r, true)))
}

func (r *Robot) addKey(c *robotCall) response {
	if missing := c.form.missingParams("name", "data"); len(missing) > 0 {
		return invalidInput(missing, nil)
	}
	public, _, _, _, err := ssh.ParseAuthorizedKey([]byte(c.form.get("data")))
	if err != nil {
		return invalidInput(nil, []string{"data"})
	}
	k := &robotKey{name: c.form.get("name"), fingerprint: ssh.FingerprintLegacyMD5(public), public: public, created: c.now}
	if c.findKey(k.fingerprint) != nil {
		return robotErrorResponse(http.StatusConflict, "KEY_ALREADY_EXISTS", "the key already exists")
	}
	c.keys = append(c.keys, k)
	resp := r.getKey(c, k)
	resp.status = http.StatusCreated
	return resp
}

func (r *Robot) renameKey(c *robotCall, k *robotKey) response {
	if missing := c.form.missingParams("name"); len(missing) > 0 {
		return invalidInput(missing, nil)
	}
	k.name = c.form.get("name")
	return r.getKey(c, k)
}

func (r *Robot) deleteKey(c *robotCall, k *robotKey) response {
	c.keys = slices.DeleteFunc(c.keys, func(o *robotKey) bool { return o == k })
	return response{status: http.StatusOK}
}

package robot

import (
	"context"
	"encoding/json"
	"net/url"
	"time"
	_ "time/tzdata" // Robot's times are of Europe/Berlin, which a small container does not know
)

// Rescue is a rescue boot configuration: on offer (inactive), armed (active), or past (GET …/last). Robot sends os and arch as
// lists of options while it is inactive, and as scalars while it is active.
type Rescue struct {
	Active bool `json:"active"`
	OS     any  `json:"os"`
	Keys   []struct {
		Key struct {
			Name        string `json:"name"`
			Fingerprint string `json:"fingerprint"`
		} `json:"key"`
	} `json:"authorized_key"`
	HostKeys []HostKey `json:"host_key"` // only in …/last, once the rescue system has booted
	BootTime *string   `json:"boot_time"`
}

// HostKey is an SSH host key of a rescue system. Its fingerprint is SHA-256 in unpadded base64, without a prefix.
type HostKey struct {
	Key struct {
		Fingerprint string `json:"fingerprint"`
		Type        string `json:"type"`
	} `json:"key"`
}

// BootedAt returns when this rescue system booted, or zero if it has not. Robot sends Berlin time without an offset, so one hour
// a year is ambiguous; the result is then the later time that is not after now.
func (r Rescue) BootedAt(now time.Time) (time.Time, error) {
	if r.BootTime == nil || *r.BootTime == "" {
		return time.Time{}, nil
	}
	return parseBerlinTime(*r.BootTime, now)
}

type rescueResponse struct {
	Rescue Rescue `json:"rescue"`
}

// Rescue fetches the server's current rescue configuration.
func (c *Client) Rescue(ctx context.Context, number int64) (Rescue, error) {
	return c.getRescue(ctx, resourcePath("/boot", number, "rescue"))
}

// LastRescue fetches the last activation, which has the host keys once it has booted.
func (c *Client) LastRescue(ctx context.Context, number int64) (Rescue, error) {
	return c.getRescue(ctx, resourcePath("/boot", number, "rescue", "last"))
}

func (c *Client) getRescue(ctx context.Context, path string) (Rescue, error) {
	var resp rescueResponse
	err := c.get(ctx, path, &resp)
	return resp.Rescue, err
}

// ActivateRescue arms the next boot, for 60 minutes. keys are the MD5 fingerprints of keys that the account has.
func (c *Client) ActivateRescue(ctx context.Context, number int64, keys ...string) error {
	form := url.Values{"os": {"linux"}, "authorized_key[]": keys}
	return c.post(ctx, resourcePath("/boot", number, "rescue"), form, &rescueResponse{})
}

// Deactivate disarms a boot configuration: rescue, linux, vnc, windows, plesk or cpanel.
func (c *Client) Deactivate(ctx context.Context, number int64, configuration string) error {
	return c.delete(ctx, resourcePath("/boot", number, configuration), nil)
}

// ActiveBoot returns the name of the armed boot configuration, or "". At most one can be armed.
func (c *Client) ActiveBoot(ctx context.Context, number int64) (string, error) {
	var resp struct {
		Boot map[string]json.RawMessage `json:"boot"`
	}
	if err := c.get(ctx, resourcePath("/boot", number), &resp); err != nil {
		return "", err
	}
	for name, raw := range resp.Boot {
		var state struct {
			Active bool `json:"active"`
		}
		// A configuration that the server lacks is null or has another shape. It counts as inactive.
		if json.Unmarshal(raw, &state) == nil && state.Active {
			return name, nil
		}
	}
	return "", nil
}

func parseBerlinTime(text string, now time.Time) (time.Time, error) {
	zone, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		return time.Time{}, err
	}
	t, err := time.ParseInLocation(time.DateTime, text, zone)
	if err != nil {
		return time.Time{}, err
	}
	for _, shift := range []time.Duration{time.Hour, -time.Hour} {
		other := t.Add(shift)
		same := other.Format(time.DateTime) == text
		if same && (t.After(now) || (other.After(t) && !other.After(now))) {
			return other, nil
		}
	}
	return t, nil
}

package fleet

import (
	"net/url"
	"regexp"
)

// base64Segment matches a URL that imagecache has encoded into the path of one of our own URLs.
var base64Segment = regexp.MustCompile(`/base64/[A-Za-z0-9_-]+`)

// RedactURL returns address without its password and its query, which may hold a key, for display and logs.
func RedactURL(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return "of an unusable address"
	}
	u.User, u.RawQuery, u.Fragment = nil, "", ""
	return base64Segment.ReplaceAllString(u.String(), "/base64/...")
}

// CheckEndpoint returns an Invalid error unless endpoint has the form https://HOST:PORT.
func CheckEndpoint(cluster, endpoint string) error {
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme != "https" || u.Hostname() == "" || u.Port() == "" || u.Path != "" && u.Path != "/" {
		return Errorf(Invalid, "cluster %s: invalid endpoint %q", cluster, endpoint).
			WithHint("use https://HOST:6443, where HOST is a load balancer, a DNS name or the first control plane")
	}
	return nil
}

package imagecache

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"net/url"
	"path"
	"regexp"
	"strings"
)

const (
	keyDigits = 32
	// Route is the http.ServeMux pattern at which servers download images.
	Route = "GET /image/{signature}/{source...}"
)

// key returns the cache key of an image. It includes the checksum, because the content at one URL may change.
func (c *Cache) key(ref imageRef) string {
	if c.KeyByChecksum && ref.sum != "" {
		ref.source = ""
	}
	sum := sha256.Sum256([]byte(ref.source + "\n" + strings.ToLower(ref.sum)))
	return hex.EncodeToString(sum[:])[:keyDigits]
}

// URL returns the address at which servers download an image from this cache. It ends in the file name. The URL contains the
// signed source, so any replica can serve it, even after a restart, and clients cannot make the cache fetch other addresses.
func (c *Cache) URL(source, sha256 string) string {
	text := imageRef{source, strings.ToLower(sha256)}.encodePath()
	return c.Options.URL + "/image/" + c.sign(text) + "/" + text
}

// plainURLPattern matches sources that can appear in a URL path without escaping.
var plainURLPattern = regexp.MustCompile(`^(https?)://([A-Za-z0-9.:-]+/[A-Za-z0-9._~/-]+)$`)

const base64Prefix = "base64"

// encodePath encodes the image as a URL path, readable where possible.
func (r imageRef) encodePath() string {
	m := plainURLPattern.FindStringSubmatch(r.source)
	if m == nil || path.Clean(m[2]) != m[2] {
		return base64Prefix + "/" + base64.RawURLEncoding.EncodeToString([]byte(r.source+"\n"+r.sum)) + "/" + fileName(r.source)
	}
	return strings.TrimPrefix(r.sum+"/"+m[1]+"/"+m[2], "/")
}

// decodePath is the inverse of encodePath.
func decodePath(text string) (ref imageRef, ok bool) {
	first, rest, _ := strings.Cut(text, "/")
	if first == base64Prefix {
		middle, _, _ := strings.Cut(rest, "/")
		plain, err := base64.RawURLEncoding.DecodeString(middle)
		ref.source, ref.sum, ok = strings.Cut(string(plain), "\n")
		return ref, ok && err == nil
	}
	if first != "http" && first != "https" {
		ref.sum = first
		first, rest, _ = strings.Cut(rest, "/")
	}
	ref.source = first + "://" + rest
	return ref, true
}

// fileName returns the last element of a URL's path. Its extension identifies the image format.
func fileName(source string) string {
	u, err := url.Parse(source)
	if err != nil {
		return "image"
	}
	name := path.Base(u.Path)
	if name == "/" || name == "." {
		name = "image"
	}
	return unsafePathChars.ReplaceAllString(name, "_")
}

var unsafePathChars = regexp.MustCompile(`[^A-Za-z0-9._-]+`)

func (c *Cache) sign(text string) string {
	mac := hmac.New(sha256.New, c.Key)
	mac.Write([]byte(text))
	return hex.EncodeToString(mac.Sum(nil))[:keyDigits]
}

// decodeSignedPath verifies and decodes a path that URL made. It returns false for any other path.
func (c *Cache) decodeSignedPath(signature, text string) (imageRef, bool) {
	if !hmac.Equal([]byte(signature), []byte(c.sign(text))) {
		return imageRef{}, false
	}
	return decodePath(text)
}

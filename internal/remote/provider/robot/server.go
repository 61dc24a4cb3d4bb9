package robot

import (
	"context"
	"errors"
	"net/url"
	"strconv"
	"strings"
)

// Server is an entry of GET /server. Reset and Rescue are set only when a single server is fetched.
type Server struct {
	Number    int64    `json:"server_number"`
	IPv4      *string  `json:"server_ip"`       // null or "": IPv6 only
	IPv6Net   *string  `json:"server_ipv6_net"` // the network's address without its length
	Name      string   `json:"server_name"`
	Product   string   `json:"product"`
	DC        string   `json:"dc"`
	Status    string   `json:"status"` // "ready" or "in process"
	Cancelled bool     `json:"cancelled"`
	Subnets   []Subnet `json:"subnet"`
	Reset     bool     `json:"reset"`
	Rescue    bool     `json:"rescue"`
}

// Subnet is a network of a server. Robot sends the mask as a string here, and as an integer elsewhere.
type Subnet struct {
	IP   string      `json:"ip"`
	Mask flexibleInt `json:"mask"`
}

// flexibleInt is an integer that Robot also sends as a string.
type flexibleInt int

func (n *flexibleInt) UnmarshalJSON(data []byte) error {
	v, err := strconv.Atoi(strings.Trim(string(data), `"`))
	*n = flexibleInt(v)
	return err
}

type serverResponse struct {
	Server Server `json:"server"`
}

// Servers lists the account's servers. For an empty account, Robot returns [] today and 404 SERVER_NOT_FOUND according to its
// documentation; both yield an empty list.
func (c *Client) Servers(ctx context.Context) ([]Server, error) {
	found, err := getList[serverResponse](ctx, c, "/server", "SERVER_NOT_FOUND", "NOT_FOUND")
	servers := make([]Server, len(found))
	for i, f := range found {
		if f.Server.Number == 0 {
			return nil, malformedResponseError("/server", errors.New("an entry has no server_number"))
		}
		servers[i] = f.Server
	}
	return servers, err
}

func (c *Client) Server(ctx context.Context, number int64) (Server, error) {
	var resp serverResponse
	path := resourcePath("/server", number)
	if err := c.get(ctx, path, &resp); err != nil {
		return Server{}, err
	}
	if resp.Server.Number != number {
		return Server{}, malformedResponseError(path, errors.New("it is not about this server"))
	}
	return resp.Server, nil
}

func (c *Client) Rename(ctx context.Context, number int64, name string) error {
	return c.post(ctx, resourcePath("/server", number), url.Values{"server_name": {name}}, &serverResponse{})
}

// getList fetches a JSON array. Robot may also report an empty one as an error with one of emptyCodes.
func getList[T any](ctx context.Context, c *Client, path string, emptyCodes ...string) ([]T, error) {
	var found []T
	err := c.get(ctx, path, &found)
	if hasCode(err, emptyCodes...) {
		return nil, nil
	}
	if err == nil && found == nil {
		return nil, malformedResponseError(path, errors.New("it is null instead of a list"))
	}
	return found, err
}

// resourcePath builds the URL path for a server's or vSwitch's resource.
func resourcePath(resource string, number int64, more ...string) string {
	return strings.Join(append([]string{resource, strconv.FormatInt(number, 10)}, more...), "/")
}

// resourceOf returns the first element of a URL path.
func resourceOf(path string) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	return name
}

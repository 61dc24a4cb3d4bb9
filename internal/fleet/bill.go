package fleet

import (
	"cmp"
	"regexp"
	"strings"
	"time"
)

// CostNote belongs below every table of costs.
const CostNote = "Net, at current prices, without traffic and server backups."

// PriceList has the monthly prices of a Cloud project.
type PriceList struct {
	Servers map[string]map[string]Price `json:"servers"` // by type and location, without an address
	IPv4    map[string]Price            `json:"ipv4"`    // by location
	// Ends has the last day of sale, by type and location, where Hetzner has announced one. A load balancer's location is "".
	Ends map[string]map[string]time.Time `json:"ends,omitempty"`
}

// Bill is the cache of a Cloud project's prices and resources. Servers are not part of it, because they have records.
type Bill struct {
	AccountID string
	Prices    PriceList
	Resources []BilledResource
	Footprint Footprint // from before the project was read
	ReadAt    time.Time // zero if every attempt has failed
	TriedAt   time.Time
	Problem   string // of the last attempt
}

// BilledResource is a number of equal resources with the same owner.
type BilledResource struct {
	Owner string `json:"owner"` // a cluster's ID, OwnerNone or OwnerOrphaned
	Kind  string `json:"kind"`
	Type  string `json:"type"`
	Each  Price  `json:"each"` // zero if unknown
	Count int    `json:"count"`
}

// The owners of resources that belong to no cluster.
const (
	OwnerNone     = ""
	OwnerOrphaned = "orphaned"
)

// Footprint is what each owner has in an account, according to the records. A change outdates the account's Bill.
type Footprint map[string]struct {
	Servers  int    `json:"servers"`
	Balancer string `json:"balancer"`
}

// pricePattern allows only two decimals, so that "1,200" is refused instead of read as 1.20.
var pricePattern = regexp.MustCompile(`^([€$]?)\pZ*(\d{1,6}(?:[.,]\d{1,2})?)\pZ*(€|\$|[A-Z]{3})?$`)

// NormalizePrice turns a price that a user has entered into the form "39.90 EUR". It returns "" for "" and "unknown".
func NormalizePrice(text string) (string, error) {
	upper := strings.ToUpper(strings.TrimSpace(text))
	if upper == "" || upper == "UNKNOWN" {
		return "", nil
	}
	match := pricePattern.FindStringSubmatch(upper)
	if match == nil || match[3] == "NET" || match[1] != "" && match[3] != "" {
		return "", Errorf(Invalid, "%q is not a monthly price", text).
			WithHint(`enter a net amount such as 39.90 or "45 USD", without thousands separators, or "unknown"`)
	}
	currency := strings.NewReplacer("€", "EUR", "$", "USD").Replace(cmp.Or(match[1], match[3], "EUR"))
	return formatAmount(parseAmount(strings.Replace(match[2], ",", ".", 1))) + " " + currency, nil
}

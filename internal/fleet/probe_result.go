package fleet

// ProbeResult is the result of asking a server or a cluster. Unknown never justifies choosing, deleting, wiping or buying
// a server, or generating new secrets.
type ProbeResult int

// The results.
const (
	ProbeUnknown ProbeResult = iota // nothing answered
	ProbeYes
	ProbeNo
)

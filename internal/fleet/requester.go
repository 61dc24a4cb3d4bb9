package fleet

// Requester is the user behind work that outlives its request, for the audit log. It is zero for the manager's own work.
type Requester struct {
	Person   string `json:"person,omitempty"`
	PersonID string `json:"personId,omitempty"`
	Token    string `json:"token,omitempty"`
	Mark     string `json:"mark,omitempty"` // who approved the work, or why nobody did
}

package page

// Risk describes an action's steps, the data it destroys, and its safeguards.
type Risk struct {
	Steps      []string
	Lost       string
	Safeguards []string
}

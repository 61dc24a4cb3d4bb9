package client

import "time"

// ClusterCause is one reason why a cluster needs a person, with its effects and its remedies.
type ClusterCause struct {
	ID        string    `json:"id" doc:"stable while the cause persists; also the id of its item in webhooks"`
	Kind      string    `json:"kind" doc:"off, silent, gone, lost, late, no-quorum, no-api, disk, cordoned, stopped, question, …; more may be added"`
	Level     string    `json:"level" enum:"working,attention,broken" doc:"broken: the cluster is down; working: a remedy is running"`
	Headline  string    `json:"headline" doc:"the impact, such as: prod is down"`
	Sentence  string    `json:"sentence" doc:"what is wrong, and since when"`
	Meaning   string    `json:"meaning,omitempty"`
	Since     time.Time `json:"since,omitzero" doc:"absent: unknown"`
	Operation string    `json:"operation,omitempty" doc:"ID of the operation that failed, is overdue, or applies the remedy"`
	Remedies  []Remedy  `json:"remedies,omitempty" doc:"least disruptive first"`
	Effects   []string  `json:"effects,omitempty" doc:"symptoms of this cause"`
}

// Remedy is a command that ends a cause.
type Remedy struct {
	Label     string `json:"label" doc:"short description of the remedy"`
	Command   string `json:"command"`
	Note      string `json:"note,omitempty"`
	LosesData bool   `json:"losesData,omitempty"`
}

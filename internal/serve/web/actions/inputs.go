package actions

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

type inputKind int

const (
	textInput   inputKind = iota
	checkInput            // one checkbox
	pickInput             // radio buttons
	selectInput           // a drop-down list
	ticksInput            // a checkbox for each choice
)

const (
	maxPickChoices = 5   // more make a drop-down list
	maxFreeServers = 100 // offered as a replacement
)

// input is a form field.
type input struct {
	page.Field
	Kind    inputKind
	Choices []page.Choice
}

// loadInputs returns the fields of the main choices and of "More". It stores the defaults that it preselects in req.values.
func (s *Site) loadInputs(ctx context.Context, req request) (main, more []input, err error) {
	for _, o := range req.OptionList() {
		if !req.offers(o) || o.AdministratorOnly && !page.May(ctx, "start-operation", req.cluster.ID) {
			continue
		}
		choices, err := s.loadChoices(ctx, req, o)
		if err != nil {
			return nil, nil, err
		}
		choices = settleValue(req, o, choices)

		in := newInput(req.formName(), o, req.values[o.Name], choices)
		switch {
		case o.Source != "" && o.Source != verb.Nodes && len(choices) == 0: // there is nothing to choose
		case o.Main:
			main = append(main, in)
		default:
			more = append(more, in)
		}
		if other, ok := otherFields[o.Source]; ok && (o.Source != verb.WorkerCounts || len(choices) > 0) {
			other.Form, other.Name = req.formName(), o.Name+otherSuffix
			more = append(more, input{Field: other})
		}
	}
	return main, more, nil
}

// offers reports whether the page has a field for o.
func (req request) offers(o verb.Option) bool {
	if o.Name == "loseQuorum" && req.Target() == verb.Server {
		return req.server.Assignment.Role == fleet.ControlPlane
	}
	return o.Label != "" && (!o.ProviderOnly || req.server.Provider != fleet.Manual)
}

// otherFields are the text fields for values that the manager cannot list.
var otherFields = map[verb.Source]page.Field{
	verb.TalosVersions:      {Label: "Other version", Hint: "Overrides the selection above."},
	verb.KubernetesVersions: {Label: "Other version", Hint: "Overrides the selection above."},
	verb.FreeServers:        {Label: "Other unassigned server", Hint: "Enter its name if it is not listed."},
	verb.WorkerCounts:       {Label: "Custom max unavailable", Hint: "A number of workers, or a percentage such as 20%."},
	verb.Volumes:            {Label: "Delete these volumes instead", Placeholder: "EPHEMERAL,u-data"},
	verb.ControlPlaneNodes:  {Label: "Other permanently lost etcd members", Hint: "Comma-separated hostnames."},
}

// settleValue makes the option's value and its choices agree, so that the page shows exactly what it would start. Without a valid
// value, the first choice is preselected. A value from the address that the list lacks is added to it.
func settleValue(req request, o verb.Option, choices []page.Choice) []page.Choice {
	value := req.values[o.Name]
	listed := func(value string) bool {
		return slices.ContainsFunc(choices, func(c page.Choice) bool { return c.Value == value })
	}
	switch {
	case o.Source == verb.Nodes, o.Source == "" && len(o.Values) == 0, listed(value):
	case allowsSeveral(o):
		for name := range strings.SplitSeq(value, ",") {
			if name != "" && !listed(name) {
				choices = append(choices, page.Choice{Value: name, Name: name})
			}
		}
	case value == "" || len(o.Values) > 0:
		if len(choices) > 0 {
			req.values[o.Name] = choices[0].Value
		}
	case value != o.Default:
		choices = append(choices, page.Choice{Value: value, Name: value})
	}
	return choices
}

func newInput(form string, o verb.Option, value string, choices []page.Choice) input {
	in := input{Field: page.Field{Form: form, Name: o.Name, Label: o.Label, Hint: o.Hint, Value: value}, Choices: choices}
	switch {
	case o.Kind == reflect.Bool:
		in.Kind = checkInput
	case len(choices) == 0:
		in.Kind = textInput
	case allowsSeveral(o):
		in.Kind = ticksInput
	case o.Main && !o.FreeServer && len(choices) <= maxPickChoices:
		in.Kind = pickInput
	default:
		in.Kind = selectInput
		in.Options = page.BuildOptions(nil, choices, func(c page.Choice) page.Option {
			return page.Option{Value: c.Value, Name: strings.TrimSuffix(c.Name+": "+c.Meaning, ": ")}
		})
	}
	return in
}

// loadChoices lists the values of an option from the records. The first is the default.
func (s *Site) loadChoices(ctx context.Context, req request, o verb.Option) ([]page.Choice, error) {
	switch o.Source {
	case verb.TalosVersions:
		extensions, err := s.extensionsOf(ctx, req)
		choices := talosChoices(req, s.KnownVersions().Talos, extensions)
		if req.values[o.Name] == verb.Current {
			choices = withCurrentChoice(choices, req.runningTalos())
		}
		return choices, err
	case verb.KubernetesVersions:
		return kubernetesChoices(req.cluster), nil
	case verb.LaterKubernetesVersions:
		return []page.Choice{{Name: "No"}, {Value: verb.Newest, Name: "Yes, to the default for this Talos version"}}, nil
	case verb.WorkerCounts:
		return s.workerCountChoices(ctx, req)
	case verb.FreeServers:
		return s.freeServerChoices(ctx, req.server)
	case verb.Snapshots:
		return s.snapshotChoices(ctx, req.cluster)
	case verb.ControlPlaneNodes, verb.EtcdMembers:
		return s.controlPlaneChoices(ctx, req.cluster, o.Source)
	case verb.UploadedExtensions:
		return s.uploadedExtensionChoices(ctx)
	case verb.InstalledExtensions:
		return s.installedExtensionChoices(ctx, req)
	case verb.Disks:
		return otherDiskChoices(req.server), nil
	case verb.Volumes:
		return []page.Choice{
			{Name: "Config and data", Meaning: "The server is no longer a node afterward."},
			{Value: "EPHEMERAL", Name: "Data only", Meaning: "Local pod data, images and logs. The node rejoins the cluster."},
			{Value: "none", Name: "Other disks only", Meaning: "Select them under “More”."},
		}, nil
	}
	if req.IsPower() && o.Positional {
		return powerChoices(req.server, o), nil
	}
	return enumChoices(o), nil
}

func enumChoices(o verb.Option) (all []page.Choice) {
	for _, c := range o.Choices() {
		all = append(all, page.Choice(c))
	}
	return all
}

// workerCountChoices returns nothing for a cluster with fewer than two workers.
func (s *Site) workerCountChoices(ctx context.Context, req request) (all []page.Choice, err error) {
	workers := 0
	for _, g := range req.nodes.groups {
		if g.first.Assignment.Role == fleet.Worker {
			workers += g.count
		}
	}
	if !req.nodes.tickable { // the rows do not have all nodes
		workers, err = s.Store.CountServers(ctx, store.ServerFilter{ClusterID: req.cluster.ID, Role: fleet.Worker, States: fleet.NodeStates})
	}
	if err != nil || workers < 2 {
		return nil, err
	}
	for _, n := range []int{1, 2, 3, 5, 10, 20, 50, 100} {
		if n <= workers {
			all = append(all, page.Choice{Value: strconv.Itoa(n), Name: strconv.Itoa(n)})
		}
	}
	return all, nil
}

// freeServerChoices preselects no server, because its disk would be overwritten.
func (s *Site) freeServerChoices(ctx context.Context, node fleet.Server) ([]page.Choice, error) {
	free, err := s.Store.Servers(ctx, store.ServerFilter{
		Unassigned: true, States: []fleet.State{fleet.Known}, Architecture: node.Architecture, WithoutFacts: true, Limit: maxFreeServers,
	})
	all := []page.Choice{{Name: "Choose an unassigned server"}}
	for _, v := range free {
		all = append(all, page.Choice{Value: v.Ref(), Name: v.Name, Meaning: strings.Trim(v.Product+", "+page.FormatLocation(v.Location), ", ")})
	}
	if len(all) == 1 {
		all[0].Name = "No unassigned servers"
	}
	return all, err
}

func (s *Site) snapshotChoices(ctx context.Context, c fleet.Cluster) ([]page.Choice, error) {
	stored, err := s.Store.EtcdSnapshots(ctx, c.ID)
	all := []page.Choice{{Name: "Current control plane data", Meaning: "The latest surviving data"}}
	for _, snapshot := range stored {
		all = append(all, page.Choice{
			Value: snapshot.ID, Name: "Snapshot from " + page.FormatDateTime(cmp.Or(snapshot.TakenAt, snapshot.MadeAt)) + " UTC",
			Meaning: fmt.Sprintf("From %s, revision %d", snapshot.Source, snapshot.Revision),
		})
	}
	return all, err
}

func (s *Site) controlPlaneChoices(ctx context.Context, c fleet.Cluster, source verb.Source) (all []page.Choice, err error) {
	planes, err := s.Store.ControlPlanes(ctx, c, fleet.NodeStates...)
	if source == verb.EtcdMembers {
		all = []page.Choice{{Name: "All members"}}
	}
	for _, v := range planes {
		choice := page.Choice{Value: v.Ref(), Name: v.Name, Meaning: strings.TrimSpace(describeNodeName(&v) + " " + fleet.Capitalize(v.StateReason))}
		if source == verb.EtcdMembers && len(fleet.MatchServers(planes, v.Hostname())) == 1 {
			choice.Value = v.Hostname()
		}
		all = append(all, choice)
	}
	return all, err
}

// otherDiskChoices lists the disks beside the system disk.
func otherDiskChoices(server fleet.Server) (all []page.Choice) {
	for _, d := range knownDisks(server) {
		if d.ID() != "" && !isSystemDisk(server, d) {
			all = append(all, page.Choice{Value: d.ID(), Name: d.Name, Meaning: describeDisk(d)})
		}
	}
	return all
}

// knownDisks prefers what the running node reported to what the rescue system read.
func knownDisks(server fleet.Server) []fleet.Disk {
	if server.Observed != nil && len(server.Observed.Disks) > 0 {
		return server.Observed.Disks
	}
	return server.Facts.Disks
}

func isSystemDisk(server fleet.Server, d fleet.Disk) bool {
	return d.MatchesID(server.Installed.Disk) || slices.ContainsFunc(d.Partitions, func(p fleet.Partition) bool { return p.Label == "META" })
}

func describeDisk(d fleet.Disk) string {
	text := fleet.FormatBytes(d.SizeBytes) + ", " + cmp.Or(d.Model, "unknown model")
	if d.Serial != "" {
		text += ", serial number " + d.Serial
	}
	return text
}

package node

import (
	"context"
	"fmt"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// askReplace says what comes and what goes, in order, how many votes etcd has at each moment, and what the new server does not take over.
func (o *Operations) askReplace(ctx context.Context, in operation.Request) (fleet.Question, error) {
	heir, next, err := o.heir(ctx, in)
	if err != nil {
		return fleet.Question{}, err
	}
	q := fleet.Question{Title: fmt.Sprintf("Replace server %s by %s?", in.Server.Name, next.Name), Answers: []string{in.Server.Name}}
	const asks = " Its install asks before it deletes data."
	becomes := fmt.Sprintf("%s becomes %s of cluster %s: node %s%s.", next.Name, called(next.Assignment.Role), in.Cluster.Name, next.Hostname(), at(next))
	comes := becomes + asks
	goes, err := o.departure(ctx, in)
	if err != nil {
		return q, err
	}

	text := []string{q.Title, "First: " + comes, "Then: " + goes}
	switch options := in.Options.(verb.ReplaceOptions); {
	case options.Lost:
		text = []string{q.Title, "First: " + goes, "Then: " + comes}
	case options.OldFirst():
		text = []string{q.Title, "First: " + next.Name + " is checked in its rescue system." + asks, "Then: " + goes, "Then: " + becomes}
	}
	votes, err := o.votesMeanwhile(ctx, in, next.Name)
	if err != nil {
		return q, err
	}
	if votes != "" {
		text = append(text, votes)
	}
	if moves := endpointMoves(in); moves != "" {
		text = append(text, strings.TrimSpace(moves))
	}
	if note := next.NodeNameWarning(); note != "" {
		text = append(text, "Note: "+note+".")
	}
	for _, left := range heir.Warnings {
		text = append(text, "Not taken over: "+left+".")
	}
	q.Text = strings.Join(text, " ")
	return q, nil
}

func called(role fleet.Role) string {
	if role == fleet.ControlPlane {
		return "a control plane"
	}
	return "a worker"
}

func at(s fleet.Server) string {
	if s.Assignment.PrivateIP == "" {
		return ""
	}
	return " at " + s.Assignment.PrivateIP
}

// departure says what becomes of the old server.
func (o *Operations) departure(ctx context.Context, in operation.Request) (string, error) {
	if in.Options.(verb.ReplaceOptions).Lost {
		return fmt.Sprintf("%s leaves the cluster without being asked. %s", in.Server.Name, unasked(in.Server)), nil
	}
	pods, err := o.farewell(ctx, in)
	return fmt.Sprintf("%s leaves the cluster, and its data is deleted. %s", in.Server.Name, pods), err
}

// votesMeanwhile says how many members etcd has, and needs, at each moment; "" for a worker.
func (o *Operations) votesMeanwhile(ctx context.Context, in operation.Request, next string) (string, error) {
	if !operation.HasVote(in) {
		return "", nil
	}
	v, err := o.VotesWithout(ctx, in)
	if err != nil {
		return "", err
	}
	if v.Problem != "" {
		return "etcd: " + v.Problem + ".", nil
	}

	say := func(when string, run, all int) string {
		return fmt.Sprintf("%s %d of %d members run, %d are needed", when, run, all, all/2+1)
	}
	run := v.Left
	if v.IsRunning {
		run++
	}
	now, end := say("now", run, v.Voters), say("at the end", v.Left+1, v.OtherVoters()+1)
	between := say("when "+next+" has joined", run+1, v.Voters+1)
	if in.Options.(verb.ReplaceOptions).OldFirst() {
		between = say("without "+in.Server.Name, v.Left, v.OtherVoters())
	}
	return fmt.Sprintf("In etcd, %s; %s; %s.", now, between, end), nil
}

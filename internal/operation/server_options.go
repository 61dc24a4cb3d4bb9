package operation

import (
	"context"
	"reflect"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
)

// A name can come to mean another server while an operation runs, so the options that name servers are resolved before it starts.

// CheckServerOption returns an error if the value of an option has a name that means several servers.
func (r *Runner) CheckServerOption(ctx context.Context, o verb.Option, clusterID, value string) error {
	switch {
	case o.FreeServer:
		return r.Store.CheckUnambiguous(ctx, "", value)
	case o.Source == verb.Nodes, o.Source == verb.ControlPlaneNodes, o.Source == verb.EtcdMembers:
		return r.Store.CheckUnambiguous(ctx, clusterID, value)
	}
	return nil
}

// loadNewRequest is loadRequest for options that a person has just given.
func (r *Runner) loadNewRequest(ctx context.Context, kind, ref string, options []byte) (def Definition, req Request, err error) {
	if def, req, err = r.loadRequest(ctx, kind, ref, options); err != nil {
		return def, req, err
	}
	for _, o := range def.OptionList() {
		if err := r.CheckServerOption(ctx, o, req.Cluster.ID, reflect.ValueOf(req.Options).FieldByName(o.GoName).String()); err != nil {
			return def, req, err
		}
	}
	if req.Options, err = r.resolveVersions(ctx, req); err != nil {
		return def, req, err
	}
	req.Options, err = r.resolveControlPlanes(ctx, req)
	return def, req, err
}

// rewriteOptions returns a copy of req.Options in which rewrite has replaced the text of each given option of this source.
func rewriteOptions(req Request, source verb.Source, rewrite func(string) (string, error)) (any, error) {
	options := reflect.New(reflect.TypeOf(req.Options)).Elem()
	options.Set(reflect.ValueOf(req.Options))
	for _, o := range verb.ByKind(req.Kind).OptionList() {
		value := options.FieldByName(o.GoName)
		if o.Source != source || value.IsZero() {
			continue
		}
		text, err := rewrite(value.String())
		if err != nil {
			return nil, err
		}
		value.SetString(text)
	}
	return options.Interface(), nil
}

// optionsToStore returns the options of req with the ID of the new server or the uploaded extension, if they name one.
func (r *Runner) optionsToStore(ctx context.Context, req Request) (_ any, err error) {
	req.Options, err = rewriteOptions(req, verb.UploadedExtensions, func(ref string) (string, error) {
		e, err := r.Store.Extension(ctx, ref)
		return e.ID(), err
	})
	if err != nil {
		return nil, err
	}
	return rewriteOptions(req, verb.FreeServers, func(ref string) (string, error) {
		s, err := r.Store.Server(ctx, ref)
		return s.ID, err
	})
}

// resolveControlPlanes returns the options of req with the server's name for each control plane that they name: a recovery knows
// control planes by these names. Any other word stays, because it may be a member of etcd without a server.
func (r *Runner) resolveControlPlanes(ctx context.Context, req Request) (any, error) {
	return rewriteOptions(req, verb.ControlPlaneNodes, func(text string) (string, error) {
		servers, err := r.Store.Servers(ctx, store.ServerFilter{ClusterID: req.Cluster.ID, IncludeMissing: true, WithoutFacts: true})
		if err != nil {
			return "", err
		}
		var names, ids []string
		for _, name := range (verb.RecoverOptions{Lost: text}).LostServers() {
			s, found, err := req.Cluster.FindServer(servers, name)
			if err != nil {
				return "", err
			}
			if found {
				name, ids = s.Name, append(ids, s.ID)
			}
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}

		for _, s := range servers {
			if s.Assignment.Role == fleet.ControlPlane && slices.Contains(names, s.Name) && !slices.Contains(ids, s.ID) {
				return "", fleet.Errorf(fleet.Refused, "cluster %s has several control planes named %s, and only one is declared lost", req.Cluster.Name, s.Name).
					WithHint("rename the other one first: %s", fleet.Command("server rename", s.ID, fleet.NamePlaceholder))
			}
		}
		return strings.Join(names, ","), nil
	})
}

// resolveAnswer translates an answer that names servers in other ways into the names that the operation's question asks for. It
// returns any other answer unchanged.
func (r *Runner) resolveAnswer(ctx context.Context, id, answer string) (string, error) {
	op, err := r.Store.Operation(ctx, id)
	q := op.Question
	if err != nil || op.State != fleet.Asking || len(q.Disks) > 0 || q.CheckAnswer(answer) == nil {
		return answer, err
	}
	words := strings.Fields(strings.ReplaceAll(answer, ",", " "))
	for i, word := range words {
		servers, err := r.Store.MatchServers(ctx, "", word)
		if err != nil {
			return "", err
		}
		for _, s := range servers {
			if slices.Contains(q.Answers, s.Name) && (op.ServerID == "" || op.ServerID == s.ID) {
				words[i] = s.Name
			}
		}
	}
	if resolved := strings.Join(words, " "); q.CheckAnswer(resolved) == nil {
		return resolved, nil
	}
	return answer, nil
}

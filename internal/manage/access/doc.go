// Package access finds the caller of a request, by a password, a web session or an API token, and refuses what package rights does
// not allow. It also keeps people and what they log in with, creates tokens and login links, and rate-limits guesses.
//
// # How a request is authorized
//
//  1. access.RequireAuth finds the caller by a session, a token or the first administrator's password, with the rights
//     that it has now.
//  2. The route names an action, and rights/rules.go has the rule of each. access.Authorize checks that rule in the
//     clusters of the record that the path names. The API and the pages share the actions.
//  3. From then on, store shows the request only the clusters in which the caller may do the action. So a name in its
//     body reaches no further than one in its path (docs/development/decisions/rights.md).
//  4. Where the content needs more than the route, the use case calls rights.Check: see rights.go in operation and
//     patches.
//  5. A request that needs more than a reader is in the audit log before it acts. The steps of an operation run without
//     a caller.
package access

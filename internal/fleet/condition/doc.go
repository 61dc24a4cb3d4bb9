// Package condition derives the state of a server, a cluster or an operation: one word, since when, and why. Pages, REST and CLI
// all show this word, so one state never has two names. It also reduces faults to their causes, each with its remedies; see Causes.
// It reads only records and changes nothing.
//
// Problems take precedence over work: a question comes first, then what is broken, then what is in progress. Something is OK
// only if that is known.
//
// # How a cause is found
//
//  1. reconcile checks each cluster, and stores what is wrong as faults, with their facts as data (fleet.FaultDetail).
//     A page that a user opens calls RequestCheckup, which brings the next check forward. Requests that arrive together
//     share one check.
//  2. manage.LoadCauses reads the open faults, the failed and running operations, and the servers concerned. It never
//     lists all servers.
//  3. condition reduces them to causes, without I/O. A remedy is a command (fleet.Remedy).
//  4. cluster health and alerts print the cause's sentence and command. On a page, page.RemedyAction turns the command
//     into a button, from the same list as the menus and the palette (page.Actions).
//  5. A cause lists its confirmed problems as alarms. An alert is sent for each new alarm, and is over when none lasts
//     (reconcile/notices.go). The keys of alarms are stored: never change their format.
package condition

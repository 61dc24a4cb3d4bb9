// Package manage implements user changes to records: accounts, servers and their assignments, clusters, schematics, extensions and rules.
// Every change is validated before it is written, and recorded in the audit log. Package patches owns the inputs of machine
// configs and checks how a change to these records affects them.
//
// This package never touches a machine. It calls external services only for validation, such as whether credentials work or a
// provider accepted a name.
//
// # How files are applied
//
//  1. cli collects the files and decrypts them. Everything else happens in the manager, so that any other source of
//     files gets the same plan.
//  2. fleetfile reads the documents, and keeps the line of each field.
//  3. apply*.go stages each document on a copy of the records, with the checks that commands make, and collects the
//     writes.
//  4. patches.BulkTrial renders every affected server. The list of changes is the difference between the exports of the
//     old and the new records.
//  5. One store.Edit makes all writes, unless the records have changed since step 3. A plan makes them too, and rolls
//     them back.
package manage

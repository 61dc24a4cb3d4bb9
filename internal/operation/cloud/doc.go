// Package cloud implements the operations that create Cloud servers, networks and API load balancers.
//
// Every server that it creates has an order, which is stored before the provider is asked: see fleet.OrderState. No order makes two
// servers, and nothing is ordered at a price that nobody has agreed to.
//
// # How a Cloud server is created
//
//  1. A quote reads today's types and prices from the provider. The request that follows carries the monthly cost that
//     the user saw, and is refused if the cost is higher by then. preflight.go runs the install's checks on a stand-in
//     server, here and again before each order is sent.
//  2. The request stores an order for each server, with its name. For a cluster that does not exist, it also creates
//     the record, without a real endpoint.
//  3. The operation cluster.order processes all unfinished orders of its cluster. It stores each state before the call
//     that it announces (fleet/server_order.go), and finds the server of a lost answer by the order's name and label
//     (docs/development/decisions/cloud-servers.md). Before the first server, it creates the cluster's network and
//     API load balancer, if the request had them (resources.go).
//  4. It records and assigns each server, sets the endpoint of a new cluster, and starts the usual install as its
//     child.
//  5. Only package teardown deletes a server, by the ID in its order.
//  6. down starts cluster.destroy, which stops orders and pools, wipes or deletes every server, and then resets or
//     deletes the cluster record.
package cloud

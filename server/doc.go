// Package server runs a Holdfast node. It opens the drives, joins or forms the cluster, and serves
// clients, peers and operators until it is stopped. All other packages are wired together here, in
// serve.go.
//
// Run makes the following guarantees:
//
//  1. It opens the client port first, so that /-/live and /-/ready respond during startup.
//  2. It inspects all drives before it modifies any of them, and rejects likely misconfigurations.
//  3. It calls ready only after all metadata groups have leaders.
//  4. It shuts down from the outside in: in-flight requests, then background work, then replicas,
//     then drives.
package server

// Package diagnostics implements the speed test and collects each node's part of a support bundle.
//
// Both consist of short requests that any node can serve. The node that receives a request calls
// the other nodes and combines their responses. Work stops when the request is canceled, and
// nothing is stored.
//
// A speed test is a sequence of steps that share a run ID (speedtest.go). Every node holds a lease
// for that ID, so that two tests cannot run at the same time. The client collects the results in a
// Report, and Report.Bottlenecks interprets them.
//
// A bundle contains only the files listed in bundle.go. It never includes heap contents or function
// arguments, because they can contain keys and object data.
package diagnostics

// Package load generates an S3 workload and records every response. It then verifies that
// acknowledged writes are present, that rejected and deleted objects are absent, and that no other
// data is returned.
//
// # The ledger
//
// Each key belongs to one writer, which performs one operation at a time. The order of operations
// on a key is therefore known. After a broken connection, a timeout or a 5xx response, the outcome
// of a request is unknown. The request may still be applied at any later time, for example when a
// paused server resumes. Its key is then retired, which means that it is never written again. Both
// the old and the new state of the key are valid until a read returns the new state.
//
// # The load
//
// Writers send requests to the nodes in turn and retry a failed request on another node, like a
// client behind a load balancer. Only one writer sends requests to a faulty node, and that writer
// has its own keys. The latency of an operation includes all retries, because that is the delay a
// user would see.
package load

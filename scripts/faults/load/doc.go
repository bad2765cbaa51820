// Package load generates an S3 workload and records every response. It then verifies that
// acknowledged writes are present, that rejected and deleted objects are absent, and that no other
// data is returned.
//
// # The ledger
//
// Each key belongs to one writer, which performs one operation at a time, so the order of
// operations on a key is known. A request without a definite response (a broken connection, a
// timeout or a 5xx) may still be applied at any later time, for example when a paused server
// resumes. Its key is then retired: it is never written again, and both states are valid until the
// new one has been read.
//
// # The load
//
// Writers rotate over all nodes and retry failed attempts on another node, like a client behind a
// load balancer. A faulty node is avoided by all writers except one, which has its own keys. The
// latency of an operation includes all of its attempts, as a user would experience it.
package load

// Package telemetry provides structured logging and Prometheus metrics.
//
// Client encryption keys, root passwords and the cluster secret never appear in a log line or a
// label. Label cardinality is limited. Operation names come from the router's table, never from a
// request. At most [MaxSeries] combinations of operation and status code are tracked, and any
// further combinations are counted as "other".
//
// This package does not import the packages that it reports on. It reads their state at scrape time
// through callbacks passed to [New], so there is no cost between scrapes.
package telemetry

// Package trace reports finished requests to operators, with each duration broken down by phase.
//
//	Span          measures the phases of one request, and travels in its context
//	Entry         describes a finished request
//	Hub           passes a node's entries to its subscriptions, and retains slow and failed ones
//	Subscription  the bounded queue of one listener
//
// Invariants:
//
//   - A request has a Span only if a subscription existed when it started. All methods of a nil
//     Span do nothing.
//   - Publishing never blocks. A full queue drops the entry and counts it.
//   - An Entry is built from a fixed list of audit fields. It contains no header other than
//     User-Agent, no query, no body and no access key ID. Text that a client controls passes
//     through package redact, but is not escaped.
package trace

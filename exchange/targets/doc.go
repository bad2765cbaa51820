// Package targets delivers events to operator-defined receivers.
//
//	Target     a receiver: its kind, address, format and encrypted credentials
//	message    one event in the target's format, with its ordering key
//	sender     a node's connection to a target
//
// Targets are stored as documents in the system group. Each node reloads them every few seconds,
// and whenever it encounters an unknown name. A bucket's notification configuration refers to a
// target by ARN.
//
// To add a kind of receiver, define a constant in target.go, add its URL schemes to address.go, and
// create its sender in newMessageSender.
//
// Errors and status output never contain credentials or the query string of an address, which may
// hold a token.
package targets

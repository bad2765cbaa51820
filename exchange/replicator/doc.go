// Package replicator replicates object versions to another S3 store.
//
//	event    reports a new or changed version in a replicated bucket; see api/s3 and cluster/outbox
//	Peer     the destination store, which an operator defines as a target of kind s3
//	Probe    checks that a destination bucket can receive replicas
//	Scanner  enqueues existing versions after a rule change or after an outbox has dropped events
//
// An event identifies a version but does not describe the change. The Peer sends the state of the
// version at delivery time, so duplicate or late events are harmless. Rule conditions other than
// the prefix are also evaluated at delivery time.
//
// A Holdfast destination receives all versions with their IDs, timestamps, tags and locks (see
// object.Replica), and requires this cluster to be registered as a source (see RegisterSource). Any
// other store receives only the current version.
//
// SSE-C versions are sent only to a Holdfast destination, and only if the operator has allowed it
// for the target. They travel as ciphertext (see package object/ciphertext). The envelope is part of
// a version's state, so a key rotation is replicated like a change of tags.
package replicator

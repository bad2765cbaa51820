// Package gossip detects which nodes of a cluster are alive, using hashicorp/memberlist. Its
// results are only hints. They speed up the detection of failures that timeouts would reveal
// anyway, and never determine membership or placement.
//
// # Concepts
//
// A node is identified by its ID. Each run of its process, called an incarnation, is a separate
// memberlist member, so a node that restarts with a new address does not cause a name conflict. A
// node is alive while its admitted incarnation is. Copies of nodes can take part in gossip, but are
// never admitted; see Admission.
//
// # Invariants
//
//  1. All packets and streams are encrypted and authenticated with AES-256-GCM, under a key derived
//     from the cluster secret. Messages from a peer with a different secret are dropped with a
//     warning.
//  2. Members with a different cluster ID are ignored, and both sides reject a join between
//     clusters.
//  3. Seeds and dead nodes are retried indefinitely, so a network partition heals no matter how
//     long it lasted. Nodes that left gracefully are retried rarely, and failures are not logged.
//  4. The number of streams and the memory for their messages are limited, even before a stream is
//     authenticated; see streamLimiter.
//
// # Member metadata
//
// Each member publishes the following metadata. Bit 0 of the flags marks a storage node, and bit 1
// marks a node that is leaving. Bit 2 marks a node with a roster, whose member name is its node
// ID, a hyphen and its process ID.
//
//	format u8 = 1 | cluster ID (16) | node ID (16) | flags u8 | name | zone | peer address | S3 address
//	| lowest protocol level u16 | highest protocol level u16 | version
//
// Each string is a one-byte length followed by that many bytes. Any data after the last field was
// added by a newer release and is ignored. The protocol levels and the version are omitted by
// release 0.1.0, and also if the metadata would otherwise exceed memberlist's limit of 512 bytes.
package gossip

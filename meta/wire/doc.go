// Package wire carries metadata group traffic between nodes. It uses channels from internal/rpc,
// and gRPC for snapshots. Package replica defines the meaning of the messages, and package client
// decides when to retry a command.
//
// # Components
//
// A Transport sends Raft messages and snapshots to other nodes. A Service receives them and serves
// requests. A Router sends each request to the node that leads its group, and implements
// client.Host.
//
// For each peer, a peerQueue sends messages and a peerClient sends requests. Both batch all waiting
// items into one frame. A groupRoute caches the leader of a group, and a hint identifies a group's
// leader as reported by one node.
//
// # Guarantees
//
//  1. Transport.Send never blocks and may drop messages. Each peerQueue has a size limit and drops
//     its oldest messages first. One goroutine per queue sends everything that is waiting.
//  2. A request may have taken effect once it is in a frame, but not before. A command without a
//     response has an unknown outcome (*replica.UnknownOutcomeError), and this package does not resend it.
//     Queries are retried on another node. If the leader's term is known, a command is bound to
//     that term, so that the next leader can determine its outcome.
//  3. Requests and responses have no dedicated writer goroutine. A goroutine with something to send
//     writes it unless a write is in progress, in which case it goes into the next frame.
//  4. A node with outstanding requests sends a keepalive every 250 ms, with the number of the last
//     request it received. A node that sends nothing, or acknowledges nothing, for
//     Config.SilenceTimeout is considered hung or partitioned, possibly in one direction. Queries
//     and outcome lookups then go to other nodes, and the node receives only hint requests until it
//     responds again. If a cached leader has not answered a query after 50 ms, the Router checks
//     whether it is still the leader.
//  5. The cached leader is only a hint, and a stale one only costs time. For every request, package
//     replica either confirms leadership with a quorum or returns a not-leader error.
//  6. Leader searches are at least 25 ms apart, and one search serves all waiting requests. A
//     search costs one request per node, regardless of the number of groups.
//  7. Received data is copied if it has to outlive its frame.
//
// # Frames
//
// Integers are little-endian. Each frame is sent as one rpc.Channel frame and starts with version
// u8 = 1.
//
// The one-way channel "Messages" connects storage nodes. Each frame is a sequence of runs, and a
// run holds consecutive messages between the same two drives:
//
//	run      destination drive ID (16) | source drive ID (16) | count u16 × message
//	message  flags u8 | group u32 | [removal notice u64] | [length u32 | Raft message]
//
//	flag 1   the recipient is a learner
//	flag 2   the removal notice is present: the raft ID of a permanently removed replica in the low
//	         48 bits, and the sender's generation in the high 16 bits
//	flag 4   the Raft message is present: a raftpb.Message, which may encode a control message
//
// From release 0.6.0, a Raft message starts with the protobuf field 1000, which summarizes the sender's
// history. Each entry is an index u64 and a term u64:
//
//	last committed entry | last entry of the term before it | first term after the last recovery u64
//	| low half of the XXH3 of the last committed entry's data, or 0, u32
//
// The channel "Calls" carries requests from storage nodes and front nodes. Responses may arrive in
// any order:
//
//	request   number u64 | op u8 | timeout in ms u32 | group u32 | length u32 | payload
//	response  number u64 | status u8 | flags u8 | [term u64 | committed index u64] | group u32
//	          | length u32 | payload
//
//	flag 1    the group's drives are full
//	flag 2    the term and committed index are present: the responder leads the group in that term
//
// Storage nodes send snapshots through the gRPC service holdfast.node.v1.Snapshots. A snapshot
// starts with a header message, in which flag 1 means that the recipient is a learner:
//
//	version u8 | group u32 | flags u8 | source drive ID (16) | destination drive ID (16) | Raft message
//
// Each chunk follows in its own message, without a version. The receiver closes the stream when its
// replica has the complete snapshot.
package wire

// Package client resolves drive IDs to drives. Local drives are called directly, without copying or
// marshaling. A drive on another node is represented by a Remote, which talks to package
// node/server on that node.
//
//	Drives              routes calls by drive ID
//	Remote              a drive on another node
//	streamWriter        sends a multi-block shard, one message per block
//	singleBlockWriter   buffers a shard of up to one block and sends it on Commit
//
// In addition to the node.Drive contract, a Remote behaves as follows:
//
//   - No call exceeds its timeout in Config, regardless of what the peer does. Calls to a drive
//     that is reported offline fail without contacting the peer. Calls in flight fail as soon as
//     the node is reported unreachable (see SetReachable).
//   - Writing the first block waits until the drive has accepted it, so a full, offline or missing
//     drive is detected while the shard can still be placed elsewhere. Later writes return as soon
//     as the block has been encrypted for the socket, without an intermediate copy. Their errors
//     are reported by a later call, at the latest by Commit.
//   - A Commit that fails with kind.Timeout or kind.Unavailable may still have succeeded.
package client

// Package server serves this node's drives to other nodes. Package node/client is the client side.
//
//	Server      the gRPC service, which serves only local drives
//	driveGate   limits the concurrent calls into one drive, so that a hung drive cannot
//	            use up the memory and goroutines that the others need
//
// A block is copied once between the connection and the drive, into a pooled, aligned buffer with
// space for the trailer, so that it can be written with O_DIRECT. Each stream holds one block in
// memory, plus whatever the HTTP/2 flow control window admits. If the drive is slow, further data
// waits at the sender.
//
// A shard is stored once its commit has been acknowledged. A stream that breaks for any reason
// aborts the shard.
package server

// Package placement selects the drives for the shards of a data ID. The result is a pure function
// of the drives and the ID, so every node computes the same placement, and tests can check millions
// of IDs.
//
// It uses weighted rendezvous hashing. Each drive gets a score, which is computed from its weight
// and a hash of the data ID and the drive ID. A drive's chance of having the lowest score is
// proportional to its weight. Each shard in turn is assigned to the best healthy drive, according
// to these preferences:
//
//  1. a drive whose node holds fewer than m shards of the data ID, where m is the number of shards
//     that may be lost, if there are enough such drives;
//  2. the drive whose zone has the fewest shards;
//  3. the drive whose node has the fewest shards;
//  4. the drive with the lowest score.
//
// Shards are thus spread across zones, then nodes, then drives, and two shards never share a drive.
// Adding or removing a drive does not change the other scores, so few shards move. Spreading takes
// precedence over weight: a small zone gets as many shards as a large one until its drives are
// full.
//
// Metadata replicas are spread in the same way (see Replicas). There are few groups, so hashing
// alone would load the drives unevenly. Drives that already have their share of replicas are
// therefore skipped.
package placement

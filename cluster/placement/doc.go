// Package placement selects the drives for the shards of a data ID. The result is a pure function
// of the drives and the ID, so every node computes the same placement, and tests can check millions
// of IDs.
//
// It uses weighted rendezvous hashing (an exponential race). Each drive gets a score from hash(data
// ID, drive ID) and its weight, such that the probability of having the lowest score is
// proportional to the weight. Each shard in turn is assigned to the best healthy drive, ranked by:
//
//  1. whether its node has fewer shards of the data ID than may be lost, if there are enough such
//     drives;
//  2. the fewest shards in its zone;
//  3. the fewest shards on its node;
//  4. the lowest score.
//
// Shards are thus spread across zones, then nodes, then drives, and two shards never share a drive.
// Adding or removing a drive does not change the other scores, so few shards move. Spreading takes
// precedence over weight: a small zone gets as many shards as a large one until its drives are
// full.
//
// Metadata replicas are spread in the same way (see Replicas). Because there are few groups,
// hashing alone would load the drives unevenly, so drives that have reached their share are
// skipped.
package placement

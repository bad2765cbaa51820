// Package planner decides what happens next to the shards of a data ID: nothing, a rebuild, a move
// or a re-encoding. If work remains but no step is possible, it returns the reason. The decision is a
// pure function of the data record and the state of the drives. Packages repair and rebalance carry
// out the steps.
//
// The goal for all data is the scheme that the policy selects, on the drives that package placement
// selects among the staying drives. Offline and full drives count as staying, so that a temporary
// outage does not move shards away and back. [Cluster.Next] takes the first step that is possible:
//
//  1. Rebuild the shards that have no drive, under the current scheme.
//  2. Move a shard off a draining drive. This is the only step for data with fewer than k shards
//     online. Its shards are kept, because the missing drives can return.
//  3. Re-encode with the policy's scheme.
//  4. Move a shard so that the data comes closer to tolerating as many failures as its goal.
//  5. If the policy's scheme does not fit, re-encode with its parity but fewer data shards, provided
//     that the data then tolerates more failures.
//  6. If the policy's scheme lacks space, move a shard off a full drive.
//  7. Move a shard to a drive of its goal. A shard stays if its drive is selected for any shard of the
//     data. This step does not apply to data that is going to be re-encoded, or to scheme 1+0, for
//     which more drives are only more points of failure.
//
// No step lowers the number of drive, node or zone failures that the data tolerates below both its
// current value and that of the goal. Only a rebuild may use the margin of free space on a drive.
package planner

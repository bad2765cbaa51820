// Package replicaplan decides which drives hold the voters and standbys of each metadata group, and
// applies the changes to the groups that this node leads.
//
// One pure function, situation.next, returns the next step of a group. It pursues three aims, in
// this order:
//
//  1. Safety. A dead voter is replaced, or removed if the group has too many voters or if no drive
//     can replace it and a smaller group tolerates more failures. A voter that is only briefly
//     offline is not dead. These steps do not wait for anything, and cannot be paused.
//  2. The scheme. The group gets the number of voters and standbys that the scheme and the metadata
//     drives call for. If the ideal drives are offline or full, other drives are used. A group
//     that a recovery has reduced to one voter grows even while rebalancing is paused.
//  3. Balance. A voter moves if its drive is draining, if the move spreads the group more widely,
//     or if its drive has at least two more replicas than the target.
//
// A drive with a quarantined replica of a group is never chosen for that group.
//
// Healthy voters change only while all voters of the group are ready. No step reduces the number of
// voters that may fail below both its current and its final value.
//
// The members of a group are the only persistent state. A new leader resumes an interrupted move if
// the move is still useful, and removes its learner otherwise.
package replicaplan

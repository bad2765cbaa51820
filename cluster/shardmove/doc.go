// Package shardmove contains the code shared by repair and rebalance. It scans data records,
// updates them without losing concurrent changes, and classifies drives as staying, leaving or
// lost.
//
// Moving a shard takes three steps: copy or rebuild it, swap the drives in the data record, and
// later delete the old copy. The data record is authoritative throughout. A copy that no record
// references is an orphan, which the sweep deletes if its creator cannot.
//
//  1. A swap is conditional on the whole record. It is rejected if any shard of the data has moved
//     since the record was read, so concurrent moves never put two shards on one drive.
//  2. A shard is deleted only after the group that owns the data has confirmed that it is
//     unreferenced.
//  3. A drive is lost only if the layout marks it as lost. An unresponsive drive is not lost.
package shardmove

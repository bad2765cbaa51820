// Package history reconstructs the object versions of a metadata group by replaying the commands in
// its log on top of its stored records.
//
// It is implemented from FORMATS.md ("Records of a group", "Commands") and shares no code with the
// server's state machine (meta/fsm). It covers only the logic that determines which versions exist.
// Data references and events are ignored, and usage is tracked only for quotas.
//
// # Terms
//
//	records   the key-value pairs that a replica has stored       Records
//	history   the versions of one key, newest first               Group.ForEachKey
//	system    the system group: buckets, master keys and drives   System
package history

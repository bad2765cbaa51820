package replica

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/fields"
	"holdfast/internal/id"
)

// The first byte of an encoded groupConfig is its version. Version 2 is used only for a group that
// has standbys, so that older releases can read all other configurations.
const (
	configVersion        = 1
	standbyConfigVersion = 2
)

// groupConfig holds a group's Raft configuration and the drive of each member. It is part of the
// replicated state, and is immutable once shared (see withConfState).
type groupConfig struct {
	next    uint64              // the next raft ID to assign; all lower IDs have been used
	members map[uint64]id.Drive // has one entry for each raft ID in conf
	conf    *pb.ConfState
	// standbys lists the learners that are permanent; see standby.go.
	standbys []uint64
}

func emptyConfig() *groupConfig { return &groupConfig{conf: &pb.ConfState{}} }

// initialConfig returns the configuration of a new group on drives, with raft IDs starting at 1.
func initialConfig(drives []id.Drive) *groupConfig { return newConfig(1, drives) }

// newConfig returns a configuration with one voter on each drive, and consecutive raft IDs.
func newConfig(firstRaftID uint64, drives []id.Drive) *groupConfig {
	c := &groupConfig{next: firstRaftID, members: make(map[uint64]id.Drive), conf: &pb.ConfState{}}
	for _, d := range drives {
		c.members[c.next] = d
		c.conf.Voters = append(c.conf.Voters, c.next)
		c.next++
	}
	return c
}

// isMember reports whether raftID is a voter or a learner.
func (c *groupConfig) isMember(raftID uint64) bool { _, ok := c.members[raftID]; return ok }

// wasRemoved reports whether raftID is a former member. Removal is permanent, because IDs are never
// reused.
func (c *groupConfig) wasRemoved(raftID uint64) bool { return raftID < c.next && !c.isMember(raftID) }

func (c *groupConfig) isLearner(raftID uint64) bool {
	return slices.Contains(c.conf.Learners, raftID) || slices.Contains(c.conf.LearnersNext, raftID)
}

// isVoter reports whether raftID is a voter in either half of a joint configuration.
func (c *groupConfig) isVoter(raftID uint64) bool {
	return slices.Contains(c.conf.Voters, raftID) || slices.Contains(c.conf.VotersOutgoing, raftID)
}

func (c *groupConfig) isJoint() bool { return len(c.conf.VotersOutgoing) > 0 }

// voters returns the raft IDs of all voters in ascending order.
func (c *groupConfig) voters() []uint64 {
	all := slices.Concat(c.conf.Voters, c.conf.VotersOutgoing)
	slices.Sort(all)
	return slices.Compact(all)
}

// isQuorum reports whether pred is true for more than half of the voters.
func isQuorum[T any](voters []T, pred func(T) bool) bool {
	n := 0
	for _, voter := range voters {
		if pred(voter) {
			n++
		}
	}
	return n > len(voters)/2
}

// memberDrives returns the drives of the given members.
func (c *groupConfig) memberDrives(raftIDs []uint64) (drives []id.Drive) {
	for _, raftID := range raftIDs {
		drives = append(drives, c.members[raftID])
	}
	return drives
}

// withConfState returns a new configuration for the given Raft state. The added map holds the drive
// of each new member.
func (c *groupConfig) withConfState(conf *pb.ConfState, added map[uint64]id.Drive) *groupConfig {
	n := &groupConfig{next: c.next, members: make(map[uint64]id.Drive, len(c.members)+1), conf: conf}
	for _, raftID := range slices.Concat(conf.Voters, conf.Learners, conf.VotersOutgoing, conf.LearnersNext) {
		n.members[raftID] = cmp.Or(c.members[raftID], added[raftID])
		n.next = max(n.next, raftID+1)
	}
	for _, raftID := range c.standbys {
		if n.isLearner(raftID) {
			n.standbys = append(n.standbys, raftID)
		}
	}
	return n
}

// encode serializes the configuration in this format:
//
//	version u8 | next u64 | members u32 × (raftID u64, drive 16) | voters | learners |
//	outgoing | learners next (each u32 × u64) | auto leave u8 | in version 2: standbys (u32 × u64)
func (c *groupConfig) encode() []byte {
	b := append(make([]byte, 0, 64+24*len(c.members)), configVersion)
	b = binary.LittleEndian.AppendUint64(b, c.next)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(c.members)))
	for _, raftID := range slices.Sorted(maps.Keys(c.members)) {
		b = binary.LittleEndian.AppendUint64(b, raftID)
		d := c.members[raftID]
		b = append(b, d[:]...)
	}
	for _, ids := range [][]uint64{c.conf.Voters, c.conf.Learners, c.conf.VotersOutgoing, c.conf.LearnersNext} {
		b = appendRaftIDs(b, ids)
	}
	var autoLeave byte
	if c.conf.GetAutoLeave() {
		autoLeave = 1
	}
	if b = append(b, autoLeave); len(c.standbys) > 0 {
		b[0] = standbyConfigVersion
		b = appendRaftIDs(b, c.standbys)
	}
	return b
}

func appendRaftIDs(b []byte, ids []uint64) []byte {
	b = binary.LittleEndian.AppendUint32(b, uint32(len(ids)))
	for _, raftID := range ids {
		b = binary.LittleEndian.AppendUint64(b, raftID)
	}
	return b
}

func readRaftIDs(d *fields.Reader) (ids []uint64) {
	for n := int(d.Uint32()); n > 0 && !d.Bad; n-- {
		ids = append(ids, d.Uint64())
	}
	return ids
}

func decodeConfig(b []byte) (*groupConfig, error) {
	d := fields.Reader{Buf: b}
	version := d.Uint8()
	if version != configVersion && version != standbyConfigVersion {
		return nil, fmt.Errorf("%w: unsupported group configuration version %d", errMalformedRecord, version)
	}
	c := &groupConfig{next: d.Uint64(), members: make(map[uint64]id.Drive), conf: &pb.ConfState{}}
	for n := int(d.Uint32()); n > 0 && !d.Bad; n-- {
		raftID := d.Uint64()
		if raw := d.Bytes(id.Size); raw != nil {
			c.members[raftID] = id.Drive(raw)
		}
	}
	for _, ids := range []*[]uint64{&c.conf.Voters, &c.conf.Learners, &c.conf.VotersOutgoing, &c.conf.LearnersNext} {
		*ids = readRaftIDs(&d)
	}
	if d.Uint8() == 1 {
		c.conf.AutoLeave = new(true)
	}
	if version == standbyConfigVersion {
		c.standbys = readRaftIDs(&d)
	}
	if d.Bad || d.Off != len(b) {
		return nil, fmt.Errorf("%w: invalid group configuration", errMalformedRecord)
	}
	return c, nil
}

// encodeAddedMember encodes the raft ID and drive of a new member, for use as the context of a
// configuration change.
func encodeAddedMember(raftID uint64, d id.Drive) []byte {
	b := binary.LittleEndian.AppendUint64(make([]byte, 0, 8+id.Size), raftID)
	return append(b, d[:]...)
}

// standbyMark is an optional last byte in the context of a configuration change. It indicates that
// the new learner is a standby.
const standbyMark = 1

// cutStandbyMark removes a trailing standbyMark from the context of a configuration change, and
// reports whether the mark was present.
func cutStandbyMark(b []byte) (addedMember []byte, standby bool) {
	if n := len(b); n%(8+id.Size) == 1 && b[n-1] == standbyMark {
		return b[:n-1], true
	}
	return b, false
}

func decodeAddedMember(b []byte) (map[uint64]id.Drive, error) {
	if len(b) == 0 {
		return nil, nil
	}
	d := fields.Reader{Buf: b}
	raftID, drive := d.Uint64(), d.Bytes(id.Size)
	if d.Bad || d.Off != len(b) {
		return nil, fmt.Errorf("%w: invalid configuration change context", errMalformedRecord)
	}
	return map[uint64]id.Drive{raftID: id.Drive(drive)}, nil
}

package raftgroup

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/fields"
	"holdfast/internal/id"
	"holdfast/meta/history"
)

// The first byte of an encoded Config is its version. Version 2 is used only for a group that
// has standbys, and version 3 only for a group that has a lineage, so that older releases can read
// all other configurations.
const (
	configVersion        = 1
	standbyConfigVersion = 2
	lineageConfigVersion = 3
)

// Config holds a group's Raft configuration and the drive of each member. It is part of the
// replicated state, and is immutable once shared (see WithConfState).
type Config struct {
	Next    uint64              // the next raft ID to assign; all lower IDs have been used
	Members map[uint64]id.Drive // has one entry for each raft ID in conf
	Conf    *pb.ConfState
	// Standbys lists the learners that are permanent.
	Standbys []uint64
	Lineage  history.Lineage
}

// EmptyConfig returns a configuration without members.
func EmptyConfig() *Config { return &Config{Conf: &pb.ConfState{}} }

// InitialConfig returns the configuration of a new group on drives, with raft IDs starting at 1.
func InitialConfig(drives []id.Drive) *Config { return NewConfig(1, drives) }

// NewConfig returns a configuration with one voter on each drive, and consecutive raft IDs.
func NewConfig(firstRaftID uint64, drives []id.Drive) *Config {
	c := &Config{Next: firstRaftID, Members: make(map[uint64]id.Drive), Conf: &pb.ConfState{}}
	for _, d := range drives {
		c.Members[c.Next] = d
		c.Conf.Voters = append(c.Conf.Voters, c.Next)
		c.Next++
	}
	return c
}

// IsMember reports whether raftID is a voter or a learner.
func (c *Config) IsMember(raftID uint64) bool { _, ok := c.Members[raftID]; return ok }

// WasRemoved reports whether raftID is a former member. Removal is permanent, because IDs are never
// reused.
func (c *Config) WasRemoved(raftID uint64) bool { return raftID < c.Next && !c.IsMember(raftID) }

// IsLearner reports whether raftID is a learner, or becomes one after a joint configuration.
func (c *Config) IsLearner(raftID uint64) bool {
	return slices.Contains(c.Conf.Learners, raftID) || slices.Contains(c.Conf.LearnersNext, raftID)
}

// IsVoter reports whether raftID is a voter in either half of a joint configuration.
func (c *Config) IsVoter(raftID uint64) bool {
	return slices.Contains(c.Conf.Voters, raftID) || slices.Contains(c.Conf.VotersOutgoing, raftID)
}

// IsJoint reports whether c is a joint configuration.
func (c *Config) IsJoint() bool { return len(c.Conf.VotersOutgoing) > 0 }

// Voters returns the raft IDs of all voters in ascending order.
func (c *Config) Voters() []uint64 {
	all := slices.Concat(c.Conf.Voters, c.Conf.VotersOutgoing)
	slices.Sort(all)
	return slices.Compact(all)
}

// IsQuorum reports whether pred is true for more than half of the voters.
func IsQuorum[T any](voters []T, pred func(T) bool) bool {
	n := 0
	for _, voter := range voters {
		if pred(voter) {
			n++
		}
	}
	return n > len(voters)/2
}

// MemberDrives returns the drives of the given members.
func (c *Config) MemberDrives(raftIDs []uint64) (drives []id.Drive) {
	for _, raftID := range raftIDs {
		drives = append(drives, c.Members[raftID])
	}
	return drives
}

// WithConfState returns a new configuration for the given Raft state. The added map holds the drive
// of each new member.
func (c *Config) WithConfState(conf *pb.ConfState, added map[uint64]id.Drive) *Config {
	n := &Config{Next: c.Next, Members: make(map[uint64]id.Drive, len(c.Members)+1), Conf: conf, Lineage: c.Lineage}
	for _, raftID := range slices.Concat(conf.Voters, conf.Learners, conf.VotersOutgoing, conf.LearnersNext) {
		n.Members[raftID] = cmp.Or(c.Members[raftID], added[raftID])
		n.Next = max(n.Next, raftID+1)
	}
	for _, raftID := range c.Standbys {
		if n.IsLearner(raftID) {
			n.Standbys = append(n.Standbys, raftID)
		}
	}
	return n
}

// Encode serializes the configuration in this format:
//
//	version u8 | next u64 | members u32 × (raftID u64, drive 16) | voters | learners |
//	outgoing | learners next (each u32 × u64) | auto leave u8 | from version 2: standbys (u32 × u64) |
//	in version 3: lineage
func (c *Config) Encode() []byte {
	b := append(make([]byte, 0, 64+24*len(c.Members)), configVersion)
	b = binary.LittleEndian.AppendUint64(b, c.Next)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(c.Members)))
	for _, raftID := range slices.Sorted(maps.Keys(c.Members)) {
		b = binary.LittleEndian.AppendUint64(b, raftID)
		d := c.Members[raftID]
		b = append(b, d[:]...)
	}
	for _, ids := range [][]uint64{c.Conf.Voters, c.Conf.Learners, c.Conf.VotersOutgoing, c.Conf.LearnersNext} {
		b = appendRaftIDs(b, ids)
	}
	var autoLeave byte
	if c.Conf.GetAutoLeave() {
		autoLeave = 1
	}
	switch b = append(b, autoLeave); {
	case len(c.Lineage.Ends) > 0:
		b[0] = lineageConfigVersion
		b = c.Lineage.Append(appendRaftIDs(b, c.Standbys))
	case len(c.Standbys) > 0:
		b[0] = standbyConfigVersion
		b = appendRaftIDs(b, c.Standbys)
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

// DecodeConfig decodes the result of Config.Encode.
func DecodeConfig(b []byte) (*Config, error) {
	d := fields.Reader{Buf: b}
	version := d.Uint8()
	if version < configVersion || version > lineageConfigVersion {
		return nil, fmt.Errorf("%w: unsupported group configuration version %d", ErrMalformedRecord, version)
	}
	c := &Config{Next: d.Uint64(), Members: make(map[uint64]id.Drive), Conf: &pb.ConfState{}}
	for n := int(d.Uint32()); n > 0 && !d.Bad; n-- {
		raftID := d.Uint64()
		if raw := d.Bytes(id.Size); raw != nil {
			c.Members[raftID] = id.Drive(raw)
		}
	}
	for _, ids := range []*[]uint64{&c.Conf.Voters, &c.Conf.Learners, &c.Conf.VotersOutgoing, &c.Conf.LearnersNext} {
		*ids = readRaftIDs(&d)
	}
	if d.Uint8() == 1 {
		c.Conf.AutoLeave = new(true)
	}
	if version >= standbyConfigVersion {
		c.Standbys = readRaftIDs(&d)
	}
	var err error
	if version == lineageConfigVersion {
		c.Lineage, err = history.DecodeLineage(d.Rest())
	}
	if err != nil || d.Bad || d.Off != len(b) {
		return nil, fmt.Errorf("%w: invalid group configuration", ErrMalformedRecord)
	}
	return c, nil
}

// EncodeAddedMember encodes the raft ID and drive of a new member, for use as the context of a
// configuration change.
func EncodeAddedMember(raftID uint64, d id.Drive) []byte {
	b := binary.LittleEndian.AppendUint64(make([]byte, 0, 8+id.Size), raftID)
	return append(b, d[:]...)
}

// StandbyMark is an optional last byte in the context of a configuration change. It indicates that
// the new learner is a standby.
const StandbyMark = 1

// CutStandbyMark removes a trailing StandbyMark from the context of a configuration change, and
// reports whether the mark was present.
func CutStandbyMark(b []byte) (addedMember []byte, standby bool) {
	if n := len(b); n%(8+id.Size) == 1 && b[n-1] == StandbyMark {
		return b[:n-1], true
	}
	return b, false
}

// DecodeAddedMember decodes the result of EncodeAddedMember. b may be empty.
func DecodeAddedMember(b []byte) (map[uint64]id.Drive, error) {
	if len(b) == 0 {
		return nil, nil
	}
	d := fields.Reader{Buf: b}
	raftID, drive := d.Uint64(), d.Bytes(id.Size)
	if d.Bad || d.Off != len(b) {
		return nil, fmt.Errorf("%w: invalid configuration change context", ErrMalformedRecord)
	}
	return map[uint64]id.Drive{raftID: id.Drive(drive)}, nil
}

// VoterOnDrive returns the raft ID of the voter on drive d, or 0.
func (c *Config) VoterOnDrive(d id.Drive) uint64 { return c.findOnDrive(d, c.Conf.Voters) }

// LearnerOnDrive returns the raft ID of the learner on drive d, or 0.
func (c *Config) LearnerOnDrive(d id.Drive) uint64 { return c.findOnDrive(d, c.Conf.Learners) }

// findOnDrive returns the first of raftIDs that is on drive d, or 0 if there is none.
func (c *Config) findOnDrive(d id.Drive, raftIDs []uint64) uint64 {
	for _, raftID := range raftIDs {
		if c.Members[raftID] == d {
			return raftID
		}
	}
	return 0
}

// ErrMalformedRecord means that a stored or received record cannot be decoded.
var ErrMalformedRecord = errors.New("replica: malformed raft record")

// IsStandby reports whether raftID is a standby.
func (c *Config) IsStandby(raftID uint64) bool {
	return slices.Contains(c.Standbys, raftID) && !c.IsVoter(raftID)
}

// TransientLearners returns the learners that are not standbys. Each is the target of a move or
// promotion.
func (c *Config) TransientLearners() []uint64 {
	return slices.DeleteFunc(slices.Clone(c.Conf.Learners), c.IsStandby)
}

// MarkStandbys marks the learners that the changes add as standbys. c must not be shared yet.
func (c *Config) MarkStandbys(changes []*pb.ConfChangeSingle) {
	for _, change := range changes {
		if raftID := change.GetNodeId(); c.IsLearner(raftID) && !slices.Contains(c.Standbys, raftID) {
			c.Standbys = append(c.Standbys, raftID)
		}
	}
}

package replica

import (
	"bytes"
	"fmt"
	"slices"

	"holdfast/internal/id"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
	"holdfast/meta/raftlog"
	"holdfast/node/drive/log"
)

// ReplicationFactor returns the number of replicas for each group. The number is chosen so that
// metadata survives as many drive failures as object data with the given number of parity shards.
// It never exceeds the number of drives. It is always odd, because adding a replica to reach an
// even count does not improve fault tolerance.
func ReplicationFactor(drives, parity int) int {
	odd := drives
	if odd%2 == 0 {
		odd--
	}
	return min(odd, max(3, 2*parity+1))
}

// Bootstrap describes the initial configuration of all groups in a new cluster.
type Bootstrap struct {
	// Drives lists all drives of the cluster, including those of other processes.
	Drives []id.Drive
	// Replicas is the number of replicas per group; see ReplicationFactor.
	Replicas int
	// Placement returns the drives for a group's initial replicas, with the preferred leader first.
	// It must return the same result on every node. If it is nil, groups are spread over Drives
	// round-robin.
	Placement func(group uint32) []id.Drive
}

// initialDrives returns the drives for a group's initial replicas. By default it rotates the drive
// list, which spreads the groups evenly.
func (b *Bootstrap) initialDrives(group uint32) []id.Drive {
	if b.Placement != nil {
		return b.Placement(group)
	}
	sorted := slices.SortedFunc(slices.Values(b.Drives), func(x, y id.Drive) int { return bytes.Compare(x[:], y[:]) })
	first := int(group) % len(sorted)
	return slices.Concat(sorted[first:], sorted[:first])[:b.Replicas]
}

func (b *Bootstrap) validate() error {
	if b.Replicas < 1 || b.Replicas > len(b.Drives) || b.Replicas%2 == 0 {
		return fmt.Errorf("replica: invalid replica count %d for %d drives: must be odd and between 1 and the number of drives", b.Replicas, len(b.Drives))
	}
	return nil
}

// writeRecords writes one bootstrap record to each local drive that has no groups. If it is
// interrupted, the next Open writes the missing records.
//
// It does nothing if any local drive holds more than its bootstrap record. In that case the cluster
// has already run, so an empty drive must have been wiped. The replicas of a wiped drive must not
// be recreated with the same raft IDs.
func (b *Bootstrap) writeRecords(drives []*openedDrive) error {
	if slices.ContainsFunc(drives, (*openedDrive).hasStarted) {
		return nil
	}
	for _, o := range drives {
		if len(o.rec.Groups) > 0 {
			continue
		}
		record := b.encodeRecord(o.l.drive.ID, o.l.cfg.Groups)
		if len(record) == 0 {
			continue
		}
		done := make(chan error, 1)
		o.l.log.Append(raftlog.KindSections, [][]byte{record}, func(pos log.Pos, err error) {
			if err == nil {
				err = o.rec.ReplayRecord(pos, raftlog.KindSections, record)
			}
			done <- err
		})
		if err := <-done; err != nil {
			return fmt.Errorf("replica: drive %s: write bootstrap record: %w", o.l.drive.ID, err)
		}
	}
	return nil
}

// encodeRecord returns the log record that initializes all groups with a replica on drive.
func (b *Bootstrap) encodeRecord(drive id.Drive, groups uint32) []byte {
	var w raftlog.RecordWriter
	w.Reset()
	for group := range groups + 1 {
		members := b.initialDrives(group)
		at := slices.Index(members, drive)
		if at < 0 {
			continue
		}
		w.BeginSection(&raftlog.Section{
			Flags: raftlog.HasBase | raftlog.HasConfig | raftlog.HasHard, Group: group, RaftID: uint64(at + 1),
			Base:   history.EntryID{Index: 1, Term: raftlog.InitialTerm},
			Config: raftgroup.InitialConfig(members).Encode(),
			Hard:   raftlog.HardState{Term: raftlog.InitialTerm, Commit: 1},
		}, 0)
	}
	return bytes.Join(w.Finish(), nil)
}

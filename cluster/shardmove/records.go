package shardmove

import (
	"context"
	"errors"
	"time"

	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// Metadata is the interface to the metadata groups.
type Metadata interface {
	Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error)
	Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error)
	Groups() uint32
}

const (
	// PageSize is the number of records requested per query.
	PageSize = 256
	// maxRecordsExamined is the number of records that a group examines for each page of a filtered
	// scan. Examining that many takes a few milliseconds. Without this limit, a scan of a very
	// large group would time out.
	maxRecordsExamined = 4096
	// pageRetries is how many times a failed page query is retried, and pageRetryDelay is the time
	// between attempts. Together they are enough to ride out a leader change or a brief overload.
	// They are kept small so that a longer outage of one group does not delay work on other groups.
	pageRetries    = 2
	pageRetryDelay = time.Second
)

// Scan builds the query for the next page of a scan. The page starts after the given data ID and
// holds at most PageSize data records.
type Scan func(after []byte) *metapb.Query

// NewDataScan returns a Scan over the data records of a group. If onDrive is not zero, the scan is
// limited to records that reference that drive.
func NewDataScan(onDrive id.Drive) Scan {
	var on []byte
	if !onDrive.IsZero() {
		on = onDrive[:]
	}
	return func(after []byte) *metapb.Query {
		return &metapb.Query{Op: &metapb.Query_ScanData{ScanData: &metapb.ScanData{After: after, Limit: PageSize, OnDrive: on, Look: maxRecordsExamined}}}
	}
}

// StartingAfter returns a Scan that skips the data IDs up to and including start.
func (s Scan) StartingAfter(start []byte) Scan {
	return func(after []byte) *metapb.Query {
		if after == nil {
			after = start
		}
		return s(after)
	}
}

// GarbageQuery is a Scan over the data that is no longer in use.
func GarbageQuery(after []byte) *metapb.Query {
	return &metapb.Query{Op: &metapb.Query_ScanGarbage{ScanGarbage: &metapb.ScanGarbage{After: after, Limit: PageSize}}}
}

// RepairQueueQuery is a Scan over the repair queue.
func RepairQueueQuery(after []byte) *metapb.Query {
	return &metapb.Query{Op: &metapb.Query_ScanRepair{ScanRepair: &metapb.ScanRepair{After: after, Limit: PageSize}}}
}

// EachPage calls fn for each non-empty page of a scan. Because a scan can take hours, failed page
// queries are retried, with two exceptions. The first page is not retried, because there is no
// progress to lose. No page is retried if ctx has a deadline, because a caller is then waiting for
// the result.
func EachPage(ctx context.Context, m Metadata, group uint32, scan Scan, fn func([]*metapb.DataRecord) error) error {
	for after, more := []byte(nil), true; more; {
		a, err := m.Query(ctx, group, scan(after))
		_, hasDeadline := ctx.Deadline()
		for try := 0; err != nil && after != nil && !hasDeadline && try < pageRetries && wait.Sleep(ctx, pageRetryDelay) == nil; try++ {
			a, err = m.Query(ctx, group, scan(after))
		}
		if err != nil {
			return err
		}
		if n := len(a.Data); n > 0 {
			after = a.Data[n-1].DataId
			if err := fn(a.Data); err != nil {
				return err
			}
		}
		if len(a.LookedTo) > 0 { // A leader running 0.2.0 never sets LookedTo. It scans until the page is full.
			after = a.LookedTo
		}
		more = a.Truncated
	}
	return nil
}

// EachRecord calls fn for each record of a scan and returns the number of records processed.
func EachRecord(ctx context.Context, m Metadata, group uint32, scan Scan, fn func(*metapb.DataRecord) error) (n int64, err error) {
	err = EachPage(ctx, m, group, scan, func(page []*metapb.DataRecord) error {
		for _, d := range page {
			if err := fn(d); err != nil {
				return err
			}
			n++
		}
		return nil
	})
	return n, err
}

// LookupRecords queries a group for the data record of each shard. The record for an unknown data
// ID has no placement. If re-encoding has replaced a shard's generation, the result is the garbage
// record of that generation for as long as it exists.
func LookupRecords(ctx context.Context, m Metadata, group uint32, shards []node.Shard) ([]*metapb.DataRecord, error) {
	ids := make([][]byte, len(shards))
	for i := range shards {
		data := shards[i].Data.Base()
		ids[i] = data[:]
	}
	records, err := fetchRecords(ctx, m, group, ids)
	if err != nil {
		return nil, err
	}
	var positions []int
	var superseded [][]byte
	for i, s := range shards {
		if !IsSameGeneration(records[i], s) {
			garbage := s.Data.Superseded(s.Data.Generation())
			positions, superseded = append(positions, i), append(superseded, garbage[:])
		}
	}
	if len(superseded) == 0 {
		return records, nil
	}
	garbage, err := fetchRecords(ctx, m, group, superseded)
	for n, rec := range garbage {
		if rec.GetPlacement() != nil {
			records[positions[n]] = rec
		}
	}
	return records, err
}

func fetchRecords(ctx context.Context, m Metadata, group uint32, ids [][]byte) ([]*metapb.DataRecord, error) {
	a, err := m.Query(ctx, group, &metapb.Query{Op: &metapb.Query_GetData{GetData: &metapb.GetData{DataIds: ids}}})
	if err != nil {
		return nil, err
	}
	if len(a.Data) != len(ids) {
		return nil, kind.New(kind.Corrupt, "shardmove: group %d returned %d records for %d data IDs", group, len(a.Data), len(ids))
	}
	return a.Data, nil
}

// RefFromRecord returns the fanout.Ref described by a data record.
func RefFromRecord(rec *metapb.DataRecord) (fanout.Ref, error) {
	data, err := id.FromBytes[id.Data](rec.DataId)
	if err != nil {
		return fanout.Ref{}, kind.Wrap(kind.Corrupt, err, "invalid data record")
	}
	return fanout.NewRef(data.Base(), rec.Placement)
}

// GroupReferencesDrive reports whether any record in the group references drive d.
func GroupReferencesDrive(ctx context.Context, m Metadata, group uint32, d id.Drive) (bool, error) {
	one := func(after []byte) *metapb.Query {
		q := NewDataScan(d)(after)
		q.GetScanData().Limit = 1
		return q
	}
	found := errors.New("shardmove: drive is still referenced by a data record") // stops the scan
	err := EachPage(ctx, m, group, one, func([]*metapb.DataRecord) error { return found })
	if errors.Is(err, found) {
		return true, nil
	}
	return false, err
}

// AnyGroupReferencesDrive reports whether a record in any group references drive d. Querying all
// groups scans every record. To avoid this, the matching group is saved in lastGroup and is queried
// first on the next call.
func AnyGroupReferencesDrive(ctx context.Context, m Metadata, d id.Drive, lastGroup map[id.Drive]uint32) (bool, error) {
	first := max(1, lastGroup[d])
	for n := range m.Groups() {
		g := (first-1+n)%m.Groups() + 1
		if referenced, err := GroupReferencesDrive(ctx, m, g, d); referenced || err != nil {
			lastGroup[d] = g
			return referenced, err
		}
	}
	return false, nil
}

// Move assigns the shard at Index to the drive To.
type Move struct {
	Index int
	To    id.Drive
}

// Swap applies moves to the data record, provided that the record still matches ref. It returns
// kind.Conflict if the record has changed, and kind.NotFound if it has been deleted. Swap is
// idempotent.
func Swap(ctx context.Context, m Metadata, nowMs int64, ref fanout.Ref, moves []Move) error {
	to := append([]id.Drive(nil), ref.Drives...)
	for _, mv := range moves {
		to[mv.Index] = mv.To
	}
	swaps := make([]*metapb.Swap, len(to))
	for i := range to { // Include the shards that do not move, so that the swap is conditional on them too.
		swaps[i] = &metapb.Swap{Index: uint32(i), From: driveIDBytes(&ref.Drives[i]), To: driveIDBytes(&to[i])}
	}
	cmd := &metapb.Command{NowMs: nowMs, Op: &metapb.Command_SwapDrives{SwapDrives: &metapb.SwapDrives{DataId: ref.Data[:], Swaps: swaps, Generation: uint32(ref.Layout.Generation)}}}
	_, err := m.Apply(ctx, ref.Data.Group(), cmd)
	return err
}

func driveIDBytes(d *id.Drive) []byte {
	if d.IsZero() {
		return nil
	}
	return d[:]
}

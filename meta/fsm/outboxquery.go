package fsm

import (
	"bytes"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// listOutboxes returns a page of outboxes.
func listOutboxes(r Reader, q *metapb.ListOutboxes) (*metapb.Answer, error) {
	if len(q.AfterBucket) != 0 && len(q.AfterBucket) != id.Size {
		return nil, reject(kind.InvalidArgument, "bucket ID must be 16 bytes")
	}
	after := q.AfterBucket
	if len(after) > 0 {
		after = append(bytes.Clone(after), q.AfterTarget...)
	}
	a := &metapb.Answer{}
	var err error
	a.Truncated, err = scanTable(r, tableOutbox, nil, after, q.Limit, func(key, value []byte, fits bool) (bool, error) {
		if !fits {
			return true, nil
		}
		box := &metapb.Outbox{}
		if err := proto.Unmarshal(value, box); err != nil || len(key) <= id.Size || box.First > box.Next {
			return false, corruptionError("outbox", err)
		}
		box.Bucket, box.Target = bytes.Clone(key[:id.Size]), string(key[id.Size:])
		a.Outboxes = append(a.Outboxes, box)
		return true, nil
	})
	if err != nil {
		return nil, err
	}
	if len(after) == 0 {
		if a.Targets, err = listTargets(r); err != nil {
			return nil, err
		}
	}
	for _, box := range a.Outboxes {
		if box.Len() == 0 {
			continue
		}
		oldest := &metapb.Event{}
		ok, err := loadRecord(r, eventKey(box.Bucket, box.Target, box.Oldest()), "event", oldest)
		if err != nil {
			return nil, err
		}
		if !ok {
			return nil, corruptionError(fmt.Sprintf("outbox event %d is missing", box.Oldest()), nil)
		}
		box.OldestMs = oldest.TimeMs
	}
	return a, nil
}

func listTargets(r Reader) (targets []*metapb.TargetState, err error) {
	_, err = scanTable(r, tableTarget, nil, nil, maxPage, func(_, value []byte, _ bool) (bool, error) {
		t := &metapb.TargetState{}
		if err := proto.Unmarshal(value, t); err != nil {
			return false, corruptionError("target", err)
		}
		targets = append(targets, t)
		return true, nil
	})
	return targets, err
}

// EventRecord is the raw key and value of an event that a command has written.
type EventRecord struct{ Key, Value []byte }

// IsEventKey reports whether key is the key of an event record.
func IsEventKey(key []byte) bool { return len(key) > 0 && key[0] == tableEvent }

// IsOutboxCounterKey reports whether key is the key of an outbox record or of the record that
// counts the outboxes. These records are rewritten as events are added.
func IsOutboxCounterKey(key []byte) bool {
	return len(key) > 0 && (key[0] == tableOutbox || key[0] == tableEventCount)
}

// Event decodes the record. It returns the event together with the bucket and target of its outbox.
func (r EventRecord) Event() (bucket id.Bucket, target string, e *metapb.Event, err error) {
	end := len(r.Key) - sequenceLen - 1
	if !IsEventKey(r.Key) || end <= bucketTableLen {
		return bucket, "", nil, corruptionError("invalid event key", nil)
	}
	copy(bucket[:], r.Key[1:])
	e = &metapb.Event{}
	if err := proto.Unmarshal(r.Value, e); err != nil {
		return bucket, "", nil, corruptionError("event", err)
	}
	return bucket, string(r.Key[bucketTableLen:end]), e, nil
}

// IsFirstEvent reports whether e was appended to an empty outbox.
func IsFirstEvent(e *metapb.Event) bool { return e.Position == e.Sequence<<positionShift }

// positionFrom returns the position of the oldest event of box at or after from. If there is none, the
// result is at least box.Next.
func positionFrom(box *metapb.Outbox, from uint64) uint64 {
	if i, _ := slices.BinarySearch(box.Retained, from); i < len(box.Retained) {
		return box.Retained[i]
	}
	return max(from, box.First)
}

// readOutbox returns a page of events, starting at q.From or the oldest event, whichever is later.
func readOutbox(r Reader, q *metapb.ReadOutbox) (*metapb.Answer, error) {
	if err := checkTarget(q.Target); err != nil {
		return nil, err
	}
	if len(q.Bucket) != id.Size {
		return nil, reject(kind.InvalidArgument, "bucket ID must be 16 bytes")
	}
	box, err := loadOutbox(r, q.Bucket, q.Target)
	if err != nil {
		return nil, err
	}
	box.Bucket, box.Target = q.Bucket, q.Target
	a := &metapb.Answer{Outboxes: []*metapb.Outbox{box}}
	size := 0
	for at := positionFrom(box, q.From); at < box.Next; at = positionFrom(box, at+1) {
		if len(a.Events) >= int(min(q.Limit, maxPage)) || size > maxEventPage {
			a.Truncated = true
			break
		}
		e := &metapb.Event{}
		ok, err := loadRecord(r, eventKey(q.Bucket, q.Target, at), "event", e)
		if err != nil {
			return nil, err
		}
		if !ok {
			return nil, corruptionError(fmt.Sprintf("outbox event %d is missing", at), nil)
		}
		a.Events = append(a.Events, e)
		size += proto.Size(e)
	}
	return a, nil
}

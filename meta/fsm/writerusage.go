package fsm

import (
	"google.golang.org/protobuf/proto"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// writerDelta is the change that a command makes to one writer's usage of the bucket.
type writerDelta struct {
	writer string
	usageDelta
}

// deltaForWriter returns the pending usage change for writer, adding one if needed. A linear search
// is enough because a command affects few writers.
func (a *applier) deltaForWriter(writer string) *usageDelta {
	for i := range a.writers {
		if a.writers[i].writer == writer {
			return &a.writers[i].usageDelta
		}
	}
	a.writers = append(a.writers, writerDelta{writer: writer})
	return &a.writers[len(a.writers)-1].usageDelta
}

func writerKey(bucket []byte, writer string) []byte {
	return tableKey(tableWriter, bucket, []byte(writer))
}

// saveWriterUsage stores per-writer usage at the end of a command. It deletes the records of
// writers whose usage is zero.
func (a *applier) saveWriterUsage() error {
	for i := range a.writers {
		w := &a.writers[i]
		if w.usageDelta == (usageDelta{}) {
			continue
		}
		key, u := writerKey(a.cmd.Bucket, w.writer), &metapb.Usage{}
		if _, err := loadRecord(a.s, key, "writer usage", u); err != nil {
			return err
		}
		w.addTo(u)
		if err := saveUnlessEmpty(a.s, key, u); err != nil {
			return err
		}
	}
	return nil
}

func saveUnlessEmpty(s Store, key []byte, u *metapb.Usage) error {
	if proto.Size(u) == 0 {
		return s.Delete(key)
	}
	return saveRecord(s, key, u)
}

// getUsage returns a bucket's usage in this group, optionally broken down by writer.
func getUsage(r Reader, bucket []byte, q *metapb.GetUsage) (*metapb.Answer, error) {
	if q.Uploads != nil {
		return getUploadUsage(r, bucket, q.Uploads)
	}
	u, err := loadUsage(r, bucket)
	a := &metapb.Answer{Usage: u}
	if err != nil || q.Writers == 0 {
		return a, err
	}
	if len(q.WriterAfter) > maxNameLen {
		return nil, reject(kind.InvalidArgument, "writer ID must be at most %d bytes", maxNameLen)
	}
	var after []byte
	if q.WriterAfter != "" {
		after = append(append(after, bucket...), q.WriterAfter...)
	}
	a.Truncated, err = scanTable(r, tableWriter, bucket, after, q.Writers, func(key, value []byte, fits bool) (bool, error) {
		if !fits {
			return true, nil
		}
		w := &metapb.WriterUsage{Writer: string(key[len(bucket):]), Usage: &metapb.Usage{}}
		a.Writers = append(a.Writers, w)
		if err := proto.Unmarshal(value, w.Usage); err != nil {
			return false, corruptionError("writer usage", err)
		}
		return true, nil
	})
	return a, err
}

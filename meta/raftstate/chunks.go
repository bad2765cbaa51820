package raftstate

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"io"

	"github.com/zeebo/xxh3"

	"holdfast/internal/fields"
	"holdfast/meta/fsm"
)

// ErrMalformedSnapshot means that a snapshot is incomplete or has a wrong checksum.
var ErrMalformedSnapshot = errors.New("replica: malformed snapshot")

// RowChecksum holds the running row count and checksum that the sender and the receiver of a
// snapshot each compute.
type RowChecksum struct {
	Rows  uint64
	Sum   xxh3.Hasher
	Ended bool
}

func (c *RowChecksum) addRow(row []byte) {
	_, _ = c.Sum.Write(row)
	c.Rows++
}

// trailer returns the value of a snapshot's last row, which has no key. The value holds the row
// count and the XXH3 hash of all preceding rows.
func (c *RowChecksum) trailer() []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, c.Rows), c.Sum.Sum64())
}

// ChunkWriter builds snapshot chunks. Each row consists of the key length (u32), the value length
// (u32), the key and the value.
type ChunkWriter struct {
	RowChecksum
	Buf []byte
}

// Next returns the next chunk of the snapshot of a range, or io.EOF after the last chunk.
func (w *ChunkWriter) Next(it fsm.Iterator, txn ReadTxn, size int) ([]byte, error) {
	if w.Ended {
		return nil, io.EOF
	}
	if err := cmp.Or(w.Fill(it, size), txn.Err()); err != nil {
		return nil, err
	}
	if w.Ended = !it.Valid(); w.Ended {
		w.appendRow(nil, w.trailer())
	}
	return w.Buf, nil
}

// Fill builds the next chunk, of about size bytes, from an iterator over a range.
func (w *ChunkWriter) Fill(it fsm.Iterator, size int) error {
	for w.Buf = w.Buf[:0]; it.Valid() && len(w.Buf) < size; it.Next() {
		value, err := it.Value()
		if err != nil {
			return err
		}
		start := len(w.Buf)
		w.appendRow(it.Key()[RangePrefixLen:], value)
		w.addRow(w.Buf[start:])
	}
	return nil
}

func (w *ChunkWriter) appendRow(key, value []byte) {
	w.Buf = binary.LittleEndian.AppendUint32(w.Buf, uint32(len(key)))
	w.Buf = binary.LittleEndian.AppendUint32(w.Buf, uint32(len(value)))
	w.Buf = append(append(w.Buf, key...), value...)
}

// ReadChunk calls visit for each row in chunk, and verifies the trailer if the chunk contains it.
func (c *RowChecksum) ReadChunk(chunk []byte, visit func(key, value []byte) error) error {
	d := fields.Reader{Buf: chunk}
	for d.Off < len(chunk) && !c.Ended {
		start := d.Off
		k, v := int(d.Uint32()), int(d.Uint32())
		key, value := d.Bytes(k), d.Bytes(v)
		if d.Bad {
			return ErrMalformedSnapshot
		}
		if k == 0 {
			if !bytes.Equal(value, c.trailer()) {
				return ErrMalformedSnapshot
			}
			c.Ended = true
			break
		}
		c.addRow(chunk[start:d.Off])
		if err := visit(key, value); err != nil {
			return err
		}
	}
	if d.Off != len(chunk) {
		return ErrMalformedSnapshot
	}
	return nil
}

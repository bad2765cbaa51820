package remote

import (
	"cmp"
	"context"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"holdfast/exchange/miniodisk"
	"holdfast/internal/kind"
	"holdfast/internal/rpc"
)

const (
	methodPrefix = "/" + serviceName + "/"
	// callTimeout limits a call other than a walk. RemoveKey may delete thousands of parts.
	callTimeout = time.Minute
	// walkIdleTimeout limits the wait for a batch, which may follow the listing of a huge directory
	// on a hard disk. The connection detects a dead peer much sooner.
	walkIdleTimeout = 5 * time.Minute
)

// List returns the MinIO drives of the node at address.
func List(ctx context.Context, pool *rpc.Pool, address string) (drives []miniodisk.Drive, err error) {
	names, err := rpc.CallJSON[[]string](ctx, pool.Conn(address), methodPrefix+"List", struct{}{})
	for _, name := range names {
		drives = append(drives, &drive{pool: pool, address: address, name: name})
	}
	return drives, err
}

// drive implements miniodisk.Drive.
type drive struct {
	pool          *rpc.Pool
	address, name string
}

func (d *drive) Name() string { return d.address + ":" + d.name }

func (d *drive) Describe(ctx context.Context) (info miniodisk.DriveInfo, err error) {
	text, err := d.call(ctx, "Describe", request{})
	if err == nil {
		err = json.Unmarshal(text, &info)
	}
	return info, err
}

func (d *drive) ReadAt(ctx context.Context, path string, off int64, n int) ([]byte, error) {
	return d.call(ctx, "ReadAt", request{Key: []byte(path), Offset: off, Length: n})
}

func (d *drive) Retire(ctx context.Context) error {
	_, err := d.call(ctx, "Retire", request{})
	return err
}

func (d *drive) RemoveKey(ctx context.Context, bucket, key string) error {
	_, err := d.call(ctx, "RemoveKey", request{Bucket: bucket, Key: []byte(key)})
	return err
}

func (d *drive) encode(r request) *wrapperspb.BytesValue {
	r.Drive = d.name
	text, _ := json.Marshal(r) // cannot fail for these types
	return wrapperspb.Bytes(text)
}

func (d *drive) call(ctx context.Context, method string, r request) ([]byte, error) {
	limited, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	response, err := rpc.Call[wrapperspb.BytesValue](limited, d.pool.Conn(d.address), methodPrefix+method, d.encode(r))
	if err != nil {
		return nil, fromWireError(ctx, err)
	}
	return response.Value, nil
}

func (d *drive) Walk(ctx context.Context, bucket, prefix, after string, fn func(miniodisk.Entry) error) error {
	walking, cancel := context.WithCancel(ctx)
	defer cancel()
	idle := time.AfterFunc(callTimeout, cancel)
	defer idle.Stop()
	stream, err := d.pool.Stream(walking, d.address, methodPrefix+"Walk")
	if err == nil {
		err = stream.Send(d.encode(request{Bucket: bucket, Key: []byte(prefix), After: []byte(after)}))
	}
	if err != nil {
		return fromWireError(ctx, err)
	}
	for decoder := gob.NewDecoder(&batchReader{stream: stream, idle: idle}); ; {
		var e miniodisk.Entry
		if err := decoder.Decode(&e); err == io.EOF { // the peer's handler has returned nil
			return nil
		} else if err != nil {
			return fromWireError(ctx, err)
		}
		if err := fn(e); err != nil {
			return err
		}
	}
}

// batchReader reads the output of a batchWriter.
type batchReader struct {
	stream *rpc.Stream
	idle   *time.Timer // cancels the stream
	unread []byte
}

func (r *batchReader) Read(p []byte) (int, error) {
	if len(r.unread) == 0 {
		r.idle.Reset(walkIdleTimeout)
		defer r.idle.Stop()
		var batch wrapperspb.BytesValue
		if err := r.stream.Recv(&batch); err != nil {
			return 0, err
		}
		r.unread = batch.Value
		_ = r.stream.Send(new(wrapperspb.BytesValue)) // the next Recv reports a failure
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

// fromWireError reverses toWireError. It treats any other error as an offline drive.
func fromWireError(ctx context.Context, err error) error {
	cause := miniodisk.ErrUnavailable
	for _, w := range wireErrors() {
		if kind.Is(err, w.kind) {
			cause = w.err
		}
	}
	return fmt.Errorf("%w: %s", cmp.Or(ctx.Err(), cause), err.Error())
}

// Package remote lets the nodes of a cluster use each other's MinIO drives. A request identifies a
// drive by its name, so a peer can reach only the drives that a Service was given.
//
// Requests are JSON. A walk is a gob stream of miniodisk.Entry values that is split into messages,
// because one entry can exceed the size of a message. The client acknowledges each message, so a
// slow consumer buffers at most two.
package remote

import (
	"bufio"
	"context"
	"encoding/gob"
	"encoding/json"
	"errors"
	"io/fs"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"holdfast/exchange/miniodisk"
	"holdfast/internal/kind"
	"holdfast/internal/rpc"
)

const (
	serviceName = "holdfast.MinIODrives"
	// batchBytes is the maximum size of a message of a walk.
	batchBytes = 256 << 10
	// maxBatchDelay is the time after which a slow walk sends a batch that is not full.
	maxBatchDelay = time.Second
)

// request holds the arguments of any method. Keys are bytes, because JSON would alter a file name
// that is not UTF-8.
type request struct {
	Drive  string `json:"drive"`
	Bucket string `json:"bucket,omitempty"`
	Key    []byte `json:"key,omitempty"` // a key, a prefix or a path
	After  []byte `json:"after,omitempty"`
	Offset int64  `json:"offset,omitempty"`
	Length int    `json:"length,omitempty"`
}

// Service serves the local drives to peers.
type Service []miniodisk.Drive

// Register adds the service to server. Only storage nodes may change the drives.
func (s Service) Register(server *rpc.Server) error {
	return server.Handle(&grpc.ServiceDesc{
		ServiceName: serviceName, HandlerType: (*any)(nil),
		Methods: []grpc.MethodDesc{
			rpc.UnaryJSON("List", Service.list),
			driveMethod("Describe", func(ctx context.Context, d miniodisk.Drive, _ request) ([]byte, error) {
				info, err := d.Describe(ctx)
				if err != nil {
					return nil, err
				}
				return json.Marshal(info)
			}),
			driveMethod("ReadAt", func(ctx context.Context, d miniodisk.Drive, r request) ([]byte, error) {
				return d.ReadAt(ctx, string(r.Key), r.Offset, r.Length)
			}),
			driveMethod("Retire", func(ctx context.Context, d miniodisk.Drive, _ request) ([]byte, error) {
				return nil, d.Retire(ctx)
			}),
			driveMethod("RemoveKey", func(ctx context.Context, d miniodisk.Drive, r request) ([]byte, error) {
				return nil, d.RemoveKey(ctx, r.Bucket, string(r.Key))
			}),
		},
		Streams: []grpc.StreamDesc{rpc.Streaming("Walk", Service.walk)},
	}, s, map[string]rpc.Roles{
		"List": rpc.Members, "Describe": rpc.Members, "ReadAt": rpc.Members, "Walk": rpc.Members,
		"Retire": rpc.Storage, "RemoveKey": rpc.Storage,
	})
}

func (s Service) list(context.Context, struct{}) (names []string, err error) {
	for _, d := range s {
		names = append(names, d.Name())
	}
	return names, nil
}

func driveMethod(name string, serve func(context.Context, miniodisk.Drive, request) ([]byte, error)) grpc.MethodDesc {
	return rpc.Unary(name, func(s Service, ctx context.Context, message *wrapperspb.BytesValue) (*wrapperspb.BytesValue, error) {
		d, r, err := s.decode(message)
		if err != nil {
			return nil, err
		}
		response, err := serve(ctx, d, r)
		return wrapperspb.Bytes(response), toWireError(err)
	})
}

func (s Service) decode(message *wrapperspb.BytesValue) (_ miniodisk.Drive, r request, err error) {
	if err := json.Unmarshal(message.Value, &r); err != nil {
		return nil, r, kind.Wrap(kind.InvalidArgument, err, "remote: decode a request")
	}
	i := slices.IndexFunc(s, func(d miniodisk.Drive) bool { return d.Name() == r.Drive })
	if i < 0 {
		return nil, r, kind.New(kind.Unavailable, "remote: this node has no MinIO drive %q", r.Drive)
	}
	return s[i], r, nil
}

func (s Service) walk(ctx context.Context, stream *rpc.Stream) error {
	var message wrapperspb.BytesValue
	if err := stream.Recv(&message); err != nil {
		return err
	}
	d, r, err := s.decode(&message)
	if err != nil {
		return err
	}
	batch := bufio.NewWriterSize(batchWriter{stream}, batchBytes)
	encoder, flushed := gob.NewEncoder(batch), time.Now()
	err = d.Walk(ctx, r.Bucket, string(r.Key), string(r.After), func(e miniodisk.Entry) error {
		if err := encoder.Encode(e); err != nil || time.Since(flushed) < maxBatchDelay {
			return err
		}
		flushed = time.Now()
		return batch.Flush()
	})
	return toWireError(errors.Join(err, batch.Flush()))
}

// batchWriter sends messages and waits for their acknowledgments. Only the client's context and
// connection limit the wait, because the client may convert a large object between two entries.
type batchWriter struct{ stream *rpc.Stream }

func (w batchWriter) Write(p []byte) (int, error) {
	for batch := range slices.Chunk(p, batchBytes) {
		if err := w.stream.Send(wrapperspb.Bytes(batch)); err != nil {
			return 0, err
		}
		if err := w.stream.Recv(new(wrapperspb.BytesValue)); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// wireError pairs a drive's error with the kind that represents it between nodes.
type wireError struct {
	err  error
	kind kind.Kind
}

// wireErrors starts with ErrUnavailable, whose cause may be a missing directory. It avoids
// kind.NotImplemented, which also indicates an older peer.
func wireErrors() []wireError {
	return []wireError{
		{miniodisk.ErrUnavailable, kind.Unavailable}, {miniodisk.ErrCorrupt, kind.Corrupt},
		{miniodisk.ErrUnsupported, kind.InvalidRequest}, {fs.ErrNotExist, kind.NotFound},
	}
}

func toWireError(err error) error {
	for _, w := range wireErrors() {
		if errors.Is(err, w.err) {
			return kind.New(w.kind, "%v", err)
		}
	}
	return err
}

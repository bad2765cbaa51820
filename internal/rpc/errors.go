package rpc

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"holdfast/internal/kind"
)

// Sentinel errors. The error from a failed call has a kind, and may also wrap one of these.
var (
	// ErrRefused means that one node rejects the other. Retrying will not help until an operator
	// intervenes. ErrSecret, ErrSecretReplaced, ErrCluster, ErrRole and ErrVersion all wrap it.
	ErrRefused = errors.New("rpc: refused")
	// ErrSecret means that the peer has a different cluster secret.
	ErrSecret = fmt.Errorf("%w: the peer has a different cluster secret", ErrRefused)
	// ErrSecretReplaced means that this node missed a rotation of the cluster secret, for example
	// because it was offline.
	ErrSecretReplaced = fmt.Errorf("%w: the cluster secret was rotated; restart this node with the new secret in --cluster-secret-file", ErrRefused)
	// ErrCluster means that the peer belongs to a different cluster, or that only one of the two
	// nodes belongs to a cluster.
	ErrCluster = fmt.Errorf("%w: the peer belongs to another cluster", ErrRefused)
	// ErrRole means that this node's role may not call the method.
	ErrRole = fmt.Errorf("%w: not allowed for this node's role", ErrRefused)
	// ErrVersion means that the two nodes run incompatible versions. The full message includes both
	// versions and the remedy.
	ErrVersion = fmt.Errorf("%w: incompatible versions", ErrRefused)
	// ErrNotSent means that the call did not reach the peer, so it had no effect.
	ErrNotSent = errors.New("rpc: not sent")
)

// SecretFiles is a phrase for use in messages. It lists the files that must be identical on all
// nodes.
const SecretFiles = "cluster.secret and credentials (in /etc/holdfast if installed from a package)"

// A server uses these gRPC codes to reject a call. They are never used for errors returned by
// handlers.
const (
	codeCluster = codes.Unauthenticated
	codeRole    = codes.PermissionDenied
)

// maxErrorLen limits the length of an error message in bytes, so that it fits in the headers.
const maxErrorLen = 2 << 10

// toStatus converts a handler's error to a gRPC status, with the kind attached as a detail.
func toStatus(err error) error {
	if err == nil {
		return nil
	}
	k := kind.Of(err)
	switch {
	case k != kind.Unknown:
	case errors.Is(err, context.DeadlineExceeded):
		k = kind.Timeout
	case errors.Is(err, context.Canceled):
		k = kind.Canceled
	default:
		if s, ok := status.FromError(err); ok { // an error from gRPC itself, such as an oversized message
			return s.Err()
		}
	}
	code := codes.Unknown
	switch k {
	case kind.Timeout:
		code = codes.DeadlineExceeded
	case kind.Canceled:
		code = codes.Canceled
	case kind.Unavailable, kind.NotLeader:
		code = codes.Unavailable
	case kind.NotImplemented:
		code = codes.Unimplemented
	}
	// gRPC drops the status details if the message is not valid UTF-8.
	s := status.New(code, kind.TruncateMessage(err.Error(), maxErrorLen))
	if k != kind.Unknown {
		if with, err := s.WithDetails(wrapperspb.UInt32(uint32(k))); err == nil {
			s = with
		}
	}
	return s.Err()
}

// rejectionError returns the status error with which a server rejects a call.
func rejectionError(code codes.Code, format string, args ...any) error {
	return status.Errorf(code, format, args...)
}

// fromStatus converts a gRPC client error to an error with a kind. The sent argument is false if
// the call definitely did not reach the peer.
func fromStatus(err error, method, address string, sent bool) error {
	s := status.Convert(err)
	k, fromHandler := statusKind(s)
	cause := statusCause(s.Code(), fromHandler)
	if !sent && !fromHandler {
		if cause == nil {
			cause = ErrNotSent
		} else {
			cause = fmt.Errorf("%w, %w", ErrNotSent, cause)
		}
	}
	text := s.Message()
	if cause != nil {
		return kind.Wrap(k, cause, "rpc: %s at %s: %s", method, address, text)
	}
	return kind.New(k, "rpc: %s at %s: %s", method, address, text)
}

// statusKind returns the error kind of a status. fromHandler reports whether the remote handler set
// the kind.
func statusKind(s *status.Status) (k kind.Kind, fromHandler bool) {
	for _, d := range s.Details() {
		if v, ok := d.(*wrapperspb.UInt32Value); ok && v.GetValue() <= 0xFFFF {
			return kind.Kind(v.GetValue()), true
		}
	}
	switch s.Code() {
	case codes.Unavailable, codeCluster, codeRole:
		return kind.Unavailable, false
	case codes.DeadlineExceeded:
		return kind.Timeout, false
	case codes.Canceled:
		return kind.Canceled, false
	case codes.Unimplemented: // The peer runs an older version.
		return kind.NotImplemented, false
	}
	return kind.Unknown, false
}

func statusCause(c codes.Code, fromHandler bool) error {
	switch {
	case c == codeCluster:
		return ErrCluster
	case c == codeRole:
		return ErrRole
	case fromHandler:
	case c == codes.DeadlineExceeded:
		return context.DeadlineExceeded
	case c == codes.Canceled:
		return context.Canceled
	}
	return nil
}

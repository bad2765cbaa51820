package operations

import (
	"errors"
	"fmt"

	"holdfast/internal/kind"
)

// Codes for rejected operations. They are stable, because programs depend on them.
// docs/reference/generated/reference.md lists each code with its comment.
const (
	// CodeUnknownDrive: No drive has this ID or path. `holdfast admin status --all` lists all drives.
	CodeUnknownDrive = "UnknownDrive"
	// CodeUnknownNode: No node has this name or ID. `holdfast admin status --all` lists all nodes.
	CodeUnknownNode = "UnknownNode"
	// CodeAmbiguous: Several drives or nodes match. Use the full ID.
	CodeAmbiguous = "AmbiguousName"
	// CodeInvalid: An argument is invalid.
	CodeInvalid = "InvalidArgument"
	// CodeTooFewDrives: Too few drives would remain for the scheme or for the metadata. Add drives
	// first.
	CodeTooFewDrives = "TooFewDrives"
	// CodeNoSpace: The existing objects would not fit on the drives with this scheme. Add drives
	// first.
	CodeNoSpace = "NotEnoughSpace"
	// CodeLowerTolerance: The scheme tolerates fewer failures than the current one. Confirm the
	// change with `--yes`, or with `allow_weaker=true` in the API.
	CodeLowerTolerance = "LowerTolerance"
	// CodeWouldLoseData: Objects would be lost, because other drives are missing too. Bring those
	// drives back first.
	CodeWouldLoseData = "WouldLoseData"
	// CodeWouldLoseMajority: A metadata group would lose its quorum, because other drives are
	// missing too. Bring those drives back first.
	CodeWouldLoseMajority = "WouldLoseMajority"
	// CodeNotEmpty: The drive or node still holds data. Drain it first, or use `--force` if it has
	// failed permanently.
	CodeNotEmpty = "NotEmpty"
	// CodeTooManyTraces: The maximum number of traces is running. Stop one of them.
	CodeTooManyTraces = "TooManyTraces"
	// CodeGone: The drive or node is already lost or removed. This cannot be undone.
	CodeGone = "Gone"
	// CodeStillRunning: The node is still running. Stop it first.
	CodeStillRunning = "StillRunning"
	// CodeConflict: Another change happened at the same time, or an earlier one is not finished.
	// Check the status, and try again.
	CodeConflict = "Conflict"
	// CodeSecretInUse: Some nodes still use the cluster secret that would be rejected. Restart them
	// with the other one first.
	CodeSecretInUse = "SecretInUse"
	// CodeNotChanging: The cluster secret is not being changed.
	CodeNotChanging = "SecretNotChanging"
	// CodeUnsupported: This node, or this version, does not support the operation.
	CodeUnsupported = "Unsupported"
)

// RejectedError reports why an operation was rejected and what to do instead.
type RejectedError struct {
	Code   string
	Reason string
}

func (r *RejectedError) Error() string { return r.Reason }

func reject(code, format string, args ...any) error {
	return &RejectedError{Code: code, Reason: fmt.Sprintf(format, args...)}
}

// asRejection converts err to a *RejectedError if the error's kind indicates a rejection. This is
// needed because errors from other nodes carry a kind but no code.
func asRejection(err error) error {
	var r *RejectedError
	if err == nil || errors.As(err, &r) {
		return err
	}
	switch kind.Of(err) {
	case kind.Conflict:
		return reject(CodeConflict, "the request conflicts with a concurrent change; check `holdfast admin status` and try again (%v)", err)
	case kind.InvalidArgument:
		return reject(CodeInvalid, "%v", err)
	case kind.NotImplemented:
		return reject(CodeUnsupported, "%v", err)
	}
	return err
}

// toWireError converts a *RejectedError to an error with a kind, so that the calling node can
// distinguish a rejection from other failures.
func toWireError(err error) error {
	var r *RejectedError
	if !errors.As(err, &r) || kind.Of(err) != kind.Unknown {
		return err
	}
	k := kind.InvalidArgument
	switch r.Code {
	case CodeConflict:
		k = kind.Conflict
	case CodeUnsupported:
		k = kind.NotImplemented
	}
	return kind.New(k, "%s", r.Reason)
}

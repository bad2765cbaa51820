package authz

import "errors"

// denial is an error that records the action for which a request was denied.
type denial struct {
	error
	action string
}

func (d *denial) Unwrap() error { return d.error }

// WithMissingAction wraps err to record the action that the caller lacks permission for. It does
// not change the error that the client receives.
func WithMissingAction(err error, action string) error { return &denial{err, action} }

// MissingAction returns the action whose denial caused err, or "".
func MissingAction(err error) string {
	if d, ok := errors.AsType[*denial](err); ok {
		return d.action
	}
	return ""
}

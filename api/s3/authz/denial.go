package authz

import "errors"

// denial is an error that records the action for which a request was denied.
type denial struct {
	error
	action string
}

func (d *denial) Unwrap() error { return d.error }

// WithMissingAction marks err as caused by the lack of permission for action. Clients see no
// difference.
func WithMissingAction(err error, action string) error { return &denial{err, action} }

// MissingAction returns the action whose denial caused err, or "".
func MissingAction(err error) string {
	if d, ok := errors.AsType[*denial](err); ok {
		return d.action
	}
	return ""
}

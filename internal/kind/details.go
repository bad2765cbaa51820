package kind

import "errors"

// detailedError is an error with attached details.
type detailedError struct {
	error
	pairs []string
}

func (e *detailedError) Unwrap() error { return e.error }

// WithDetails attaches name-value pairs to err without changing its kind or message. The pairs
// become elements of the S3 error response. Clients see them, so they must not contain secrets.
func WithDetails(err error, pairs ...string) error {
	if err == nil {
		return nil
	}
	return &detailedError{err, pairs}
}

// Details returns the name-value pairs attached to err. It stops at the outermost Error in the
// chain, so the details of an underlying cause are not revealed to the client.
func Details(err error) []string {
	var all []string
	for err != nil {
		switch e := err.(type) { //nolint:errorlint // each link of the chain is looked at
		case *detailedError:
			all = append(all, e.pairs...)
		case *Error:
			return all
		}
		err = errors.Unwrap(err)
	}
	return all
}

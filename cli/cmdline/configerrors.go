package cmdline

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/pflag"
)

// ErrorList collects independent errors, so that the user can fix all of them before the next
// attempt. It may contain nil entries.
type ErrorList []error

// Add appends err, which may be nil.
func (l *ErrorList) Add(err error) { *l = append(*l, err) }

// Join combines the errors into a single error. It returns nil if there are none.
func (l *ErrorList) Join() error { return errors.Join(*l...) }

// SetFlag sets a flag from an environment variable or a configuration file. Unlike flags.Set, it
// returns errors that do not mention command-line syntax or package strconv.
func SetFlag(flags *pflag.FlagSet, name, text string) error {
	err := flags.Set(name, text)
	var invalid *pflag.InvalidValueError
	switch {
	case errors.As(err, new(*strconv.NumError)):
		return fmt.Errorf("invalid number %q", text)
	case errors.As(err, &invalid):
		return invalid.Unwrap()
	}
	return err
}

package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"holdfast/server"
)

// errorList collects independent errors, so that the user can fix all of them before the next
// attempt. It may contain nil entries.
type errorList []error

func (l *errorList) add(err error) { *l = append(*l, err) }

// join combines the errors into a single error. It returns nil if there are none.
func (l *errorList) join() error { return errors.Join(*l...) }

// listConfigErrors flattens errs, including joined errors, and formats them as a list. If there is
// only one error, it is returned unchanged. If there are none, the result is nil.
func listConfigErrors(errs ...error) error {
	all := splitJoined(errors.Join(errs...))
	if len(all) <= 1 {
		return errors.Join(all...)
	}
	var text strings.Builder
	fmt.Fprintf(&text, "the configuration has %d errors:", len(all))
	for _, err := range all {
		text.WriteString("\n  - " + strings.ReplaceAll(server.ExplainPermissionError(err).Error(), "\n", "\n    "))
	}
	return errors.New(text.String())
}

// splitJoined reverses errors.Join, recursively.
func splitJoined(err error) (all []error) {
	if err == nil {
		return nil
	}
	// An error from fmt.Errorf can also wrap several errors, but has its own text.
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok || errors.Join(joined.Unwrap()...).Error() != err.Error() {
		return []error{err}
	}
	for _, e := range joined.Unwrap() {
		all = append(all, splitJoined(e)...)
	}
	return all
}

// setFlag sets a flag from an environment variable or a configuration file. Unlike flags.Set, it
// returns errors that do not mention command-line syntax or package strconv.
func setFlag(flags *pflag.FlagSet, name, text string) error {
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

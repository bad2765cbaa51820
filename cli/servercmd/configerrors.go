package servercmd

import (
	"errors"
	"fmt"
	"strings"

	"holdfast/server"
)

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

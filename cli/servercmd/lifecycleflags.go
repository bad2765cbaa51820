package servercmd

import (
	"errors"
	"time"

	"github.com/spf13/pflag"

	rules "holdfast/bucket/lifecycle"
	"holdfast/cli/cmdline"
)

// lifecycleFlags holds the flags that control when bucket lifecycle rules are applied.
type lifecycleFlags struct {
	interval, debug time.Duration
}

func (l *lifecycleFlags) bind(f *pflag.FlagSet) {
	cmdline.DurationVar(f, &l.interval, "lifecycle-interval", rules.Day,
		"interval at which lifecycle rules are applied, counted from midnight UTC; 0 disables them")
	cmdline.DurationVar(f, &l.debug, "lifecycle-debug-interval", 0,
		"for testing only: sets the length of a \"day\" in lifecycle rules and the interval between runs, so objects expire early")
}

// minLifecycleInterval is the minimum time between lifecycle runs. Runs are expensive because each
// one lists every bucket.
const minLifecycleInterval = time.Second

// intervals returns the LifecycleInterval and LifecycleDay for server.Config. A negative interval
// disables lifecycle runs.
func (l *lifecycleFlags) intervals() (interval, day time.Duration, err error) {
	interval, day = l.interval, rules.Day
	if l.debug != 0 {
		interval, day = l.debug, l.debug
	}
	switch {
	case interval == 0:
		return -1, day, nil
	case interval < minLifecycleInterval:
		return 0, 0, errors.New("--lifecycle-interval and --lifecycle-debug-interval must be at least 1s")
	}
	return interval, day, nil
}

package servercmd

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/pflag"

	"holdfast/cli/cmdline"
	"holdfast/internal/audit"
	"holdfast/internal/quantity"
)

// auditFlags holds the flags that configure the audit log.
type auditFlags struct {
	dir      string
	size     string
	coverage time.Duration
	required bool
	targets  []string
}

func (a *auditFlags) bind(f *pflag.FlagSet) {
	cmdline.PathVar(f, &a.dir, "audit-log", "", "`directory` for the audit log, which has one JSON line per request or change (default: no audit log)")
	f.StringVar(&a.size, "audit-log-size", "1GiB", "maximum `size` of this node's audit log, at least 128MiB; the oldest lines are deleted first, and lines for reads are deleted before lines for changes")
	cmdline.DurationVar(f, &a.coverage, "audit-log-min-coverage", 7*24*time.Hour,
		"minimum period that the audit log should cover; the Prometheus rules alert if it covers less; 0 disables the alerts")
	f.StringArrayVar(&a.targets, "audit-target", nil, "`name` of a target (see holdfast admin target add) that also receives every audit log line; repeatable")
	cmdline.BoolVar(f, &a.required, "audit-log-required", false, "reject changes while the audit log cannot be written")
}

// minAuditLogSize is the smallest allowed --audit-log-size, in bytes.
const minAuditLogSize = 128 << 20

func (a *auditFlags) config() (audit.Config, error) {
	size, err := int64(0), error(nil) // zero selects the default
	if a.size != "" {
		size, err = quantity.ParseBytes(a.size)
	}
	switch {
	case err != nil:
		return audit.Config{}, fmt.Errorf("--audit-log-size: %w", err)
	case a.size != "" && size < minAuditLogSize:
		return audit.Config{}, fmt.Errorf("--audit-log-size %s is too small: use at least %dMiB", a.size, minAuditLogSize>>20)
	case a.coverage < 0:
		return audit.Config{}, fmt.Errorf("--audit-log-min-coverage must not be negative, got %s", a.coverage)
	case a.dir == "" && (a.required || len(a.targets) > 0):
		return audit.Config{}, errors.New("--audit-log-required and --audit-target require --audit-log DIRECTORY")
	}
	return audit.Config{Dir: a.dir, TotalBytes: size, MinCoverage: a.coverage, Required: a.required, Targets: cmdline.SplitCommaList(a.targets...)}, nil
}

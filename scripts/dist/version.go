package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/release"
)

// revisionLen is the number of digits of the commit hash that appear in a version string. The
// holdfast binary uses the same length.
const revisionLen = 12

// buildVersion holds the version strings and timestamp of a build.
type buildVersion struct {
	program  string    // printed by holdfast: 0.2.0-dev+8ed484dabcde
	file     string    // used in file names: 0.2.0-dev.20261221013000.8ed484dabcde
	packages string    // for dpkg and rpm, where a tilde sorts before the release: 0.2.0~dev.…
	time     time.Time // commit time, the only timestamp in the artifacts
}

// currentVersion returns the version of the checkout in the working directory. SOURCE_DATE_EPOCH
// overrides the commit time.
func currentVersion(ctx context.Context) (buildVersion, error) {
	revision, when := "", os.Getenv("SOURCE_DATE_EPOCH")
	out, err := exec.CommandContext(ctx, "git", "log", "-1", "--format=%H %ct").Output()
	if err == nil {
		var committed string
		revision, committed, _ = strings.Cut(strings.TrimSpace(string(out)), " ")
		if when == "" {
			when = committed
		}
	}
	if when == "" {
		return buildVersion{}, errors.New("not a git checkout: set SOURCE_DATE_EPOCH to the release time in Unix seconds")
	}
	seconds, err := strconv.ParseInt(when, 10, 64)
	if err != nil {
		return buildVersion{}, fmt.Errorf("SOURCE_DATE_EPOCH: %w", err)
	}
	status, _ := exec.CommandContext(ctx, "git", "status", "--porcelain").Output() // empty outside a git checkout
	return newBuildVersion(release.Version, revision, len(status) > 0, time.Unix(seconds, 0).UTC()), nil
}

// newBuildVersion derives the version strings of a build. Prerelease builds sort by commit time.
func newBuildVersion(base, revision string, modified bool, commitTime time.Time) buildVersion {
	b := buildVersion{program: base, file: base, packages: base, time: commitTime}
	number, suffix, isPrerelease := strings.Cut(base, "-")
	if len(revision) >= revisionLen {
		revision = revision[:revisionLen]
		b.program += "+" + revision
		if isPrerelease {
			suffix += "." + commitTime.Format("20060102150405") + "." + revision
		}
	}
	if modified {
		b.program += ".modified"
		suffix = strings.TrimPrefix(suffix+".modified", ".")
	}
	if suffix != "" {
		b.file, b.packages = number+"-"+suffix, number+"~"+suffix
	}
	return b
}

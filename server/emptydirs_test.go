package server_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
)

// With scheme 3+1, each group has three replicas, so the system group can survive two missing drives.
func TestEmptyDirectoriesBeyondParityAreNotFormatted(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	f := servertest.New(t, 4, erasure.Scheme{K: 3, M: 1})
	f.Config.Address, f.Config.LeaderWaitTimeout = f.Listen(t), time.Second
	s := f.Start(t)
	empty := slices.Clone(f.Config.Data)
	for _, m := range s.Groups.Status(t.Context()).Groups[0].Members[:2] {
		d, _ := s.LocalDrives.Drive(m.Drive)
		empty = slices.DeleteFunc(empty, func(path string) bool { return path == d.Status().Path })
	}
	unmounted, replaced := empty[0], empty[1]
	requireNoErrors(t, s.Stop(), os.Rename(unmounted, unmounted+".disk"), os.RemoveAll(replaced))

	p := f.StartAsync(t)
	advice := "holdfast admin drive add " + replaced
	servertest.Eventually(t, "the server requests a confirmation", func() bool { return strings.Contains(f.Log.String(), advice) })
	requireNoErrors(t, os.RemoveAll(unmounted), os.Rename(unmounted+".disk", unmounted))
	s = p.WaitReady(t)
	if _, err := os.Stat(filepath.Join(replaced, "drive.json")); err == nil {
		t.Fatal("the directory was formatted without confirmation")
	}
	if problems := strings.Join(s.Operator.Status(t.Context()).Trouble, "\n"); !strings.Contains(problems, advice) {
		t.Errorf("the status does not contain %q:\n%s", advice, problems)
	}
	_, err := s.Operator.AddDrive(t.Context(), "", replaced)
	requireNoErrors(t, err)
	s.WaitFullRedundancy(t)
}

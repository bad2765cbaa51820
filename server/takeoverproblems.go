package server

import (
	"context"
	"fmt"
	"strings"

	"holdfast/exchange/importer"
	"holdfast/internal/health"
	"holdfast/internal/quantity"
)

// maxTakeoverExamples limits the buckets, failures or settings that one problem lists.
const maxTakeoverExamples = 5

// readTakeover returns the state of the takeover, which is zero if there is none.
func (s *server) readTakeover(ctx context.Context) (t importer.TakeoverSummary, err error) {
	if !s.takeover.enabled {
		return t, nil
	}
	stored, err := importer.ReadTakeover(ctx, s.core.meta)
	if stored != nil {
		t = *stored
	}
	return t, err
}

// needsMinIOFiles reports whether some data may exist only in MinIO's files.
func (s *server) needsMinIOFiles(ctx context.Context) bool {
	t, err := s.readTakeover(ctx)
	return err != nil || s.frontend.gate.isClosed() || t.Versions > 0 || len(t.Failures) > 0
}

func (s *server) bucketsWithMinIOFiles(ctx context.Context) ([]string, error) {
	t, err := s.readTakeover(ctx)
	return t.BucketsWithFiles, err
}

// problems returns a problem if the gate is closed.
func (g *gate) problems() (l health.List) {
	for _, reason := range g.reasons() {
		l.Add(health.TakeoverWaiting, health.Subject{}, seeTakeoverStatus, "it serves no clients yet: %s", reason)
	}
	return l
}

const seeTakeoverStatus = "See `holdfast admin import status minio`"

// takeoverProblems returns the problems of a takeover whose scan has finished.
func takeoverProblems(t *importer.TakeoverSummary) (l health.List) {
	const purge = "`holdfast admin import purge minio`, after which MinIO cannot start on these drives"
	if t.Waiting != "" {
		l.Add(health.TakeoverWaiting, health.Subject{}, seeTakeoverStatus, "the takeover from MinIO is waiting: %s", t.Waiting)
	}
	if t.Versions > 0 {
		remedy := "Keep all drives until they are converted. " + seeTakeoverStatus
		if t.NoRoom {
			remedy = "The drives are too full for a second copy. To convert and delete key by key, run " + purge
		}
		l.Add(health.MinIOUnconverted, health.Subject{}, remedy, "%d versions (%s) are only in MinIO's files, where they cannot be scrubbed or repaired; buckets: %s",
			t.Versions, quantity.FormatBytes(t.Bytes), listExamples(t.Buckets, ", "))
	}
	if len(t.Failures) > 0 {
		l.Add(health.TakeoverIncomplete, health.Subject{}, "Their files are kept. "+seeTakeoverStatus, "some of MinIO's objects could not be taken over: %s", listExamples(t.Failures, "; "))
	}
	if len(t.LostSettings) > 0 {
		l.Add(health.TakeoverIncomplete, health.Subject{}, "Replace the settings that you need. "+seeTakeoverStatus, "some of MinIO's settings were not taken over: %s", listExamples(t.LostSettings, "; "))
	}
	if t.FilesRemain {
		l.Add(health.MinIOFilesRemain, health.Subject{}, "To delete them, run "+purge,
			"MinIO's files are still on the drives. They keep objects that were deleted since the takeover, and open with keys that were rotated since")
	}
	return l
}

func listExamples(all []string, separator string) string {
	text := strings.Join(all[:min(len(all), maxTakeoverExamples)], separator)
	if more := len(all) - maxTakeoverExamples; more > 0 {
		text += fmt.Sprintf("%sand %d more", separator, more)
	}
	return text
}

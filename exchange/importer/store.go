package importer

import (
	"context"
	"slices"

	"holdfast/internal/kind"
	"holdfast/internal/plaintext"
	"holdfast/meta/documents"
)

// Names of the document collections in the system group.
const (
	sourceCollection      = "import-sources"
	jobCollection         = "imports"
	bucketStateCollection = "import-buckets"
)

// loadJob returns the job for a source, or a kind.NotFound error.
func (i *Importer) loadJob(ctx context.Context, source string) (*Job, error) {
	all, err := documents.Read[Job](ctx, i.cfg.Metadata, jobCollection)
	if err != nil {
		return nil, err
	}
	if n := slices.IndexFunc(all, func(j Job) bool { return j.Source == source }); n >= 0 {
		return &all[n], nil
	}
	return nil, jobNotFoundError(source)
}

// UnfinishedBuckets returns the buckets of all imports that have not been switched, including
// stopped imports. A bucket is created and marked with Setting only when its first pass starts.
func UnfinishedBuckets(ctx context.Context, metadata documents.Querier) (buckets []string, err error) {
	jobs, err := documents.Read[Job](ctx, metadata, jobCollection)
	for n := range jobs {
		if jobs[n].State != Switched {
			buckets = append(buckets, jobs[n].Buckets...)
		}
	}
	return buckets, err
}

func jobNotFoundError(source string) error {
	return kind.New(kind.NotFound, "No import exists for source %q. Start one with: holdfast admin import start %s", source, plaintext.ShellWord(source, "SOURCE"))
}

// modifyJob calls the modify callback on an existing job and stores the result.
func (i *Importer) modifyJob(ctx context.Context, source string, modify func(*Job) error) (*Job, error) {
	return documents.Update(ctx, i.cfg.Metadata, jobCollection, source, func(j *Job, there bool) error {
		if !there {
			return jobNotFoundError(source)
		}
		return modify(j)
	})
}

// saveBucketState persists the import progress of a bucket.
func (i *Importer) saveBucketState(ctx context.Context, state *BucketState) error {
	return documents.Put(ctx, i.cfg.Metadata, bucketStateCollection, state.Source+"/"+state.Bucket, state)
}

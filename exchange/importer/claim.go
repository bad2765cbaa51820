package importer

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"holdfast/exchange/client"
	"holdfast/internal/kind"
	"holdfast/internal/shell"
	"holdfast/meta/documents"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// claimBucket creates the local bucket if necessary, with the source's object lock mode, and blocks
// client writes to it.
func (r *run) makeBucket(ctx context.Context, m *Moved) error {
	ours, err := r.i.free(ctx, r.from, m.Bucket)
	if ours || err != nil && !kind.Is(err, kind.NoSuchBucket) {
		return err
	}
	if err != nil {
		header := http.Header{}
		lock := objectLock()
		if f, err := r.from.setting(ctx, m.Bucket, &lock); err != nil {
			return fmt.Errorf("read %s setting from the source: %w", lock.name, err)
		} else if f.text != nil {
			header.Set("X-Amz-Bucket-Object-Lock-Enabled", "true")
		}
		res, err := r.here.Ask(ctx, http.MethodPut, m.Bucket, "", nil, header, nil)
		if err != nil {
			return fmt.Errorf("create bucket: %w", err)
		}
		res.Body.Close()
	}
	*m = Moved{Source: m.Source, Bucket: m.Bucket} // discard the progress of any earlier import
	return r.close(ctx, m.Bucket)
}

// checkDestination reports whether the local bucket is already being imported from this source. It
// returns an error if the bucket belongs to another import or account, or contains objects written
// by clients.
func (i *Importer) free(ctx context.Context, from *remote, name string) (ours bool, err error) {
	b, err := i.cfg.Engine.HeadBucket(ctx, name)
	if err != nil || string(b.Documents[Setting]) == from.name {
		return err == nil, err
	}
	if other, importing := b.Documents[Setting]; importing {
		return false, fmt.Errorf("the bucket is being imported from %s", other)
	}
	if from.owner != "" && b.Owner != from.owner {
		return false, errors.New("a bucket with this name already exists and belongs to another account, which would gain access to the imported data")
	}
	page, err := i.cfg.Engine.ListVersions(ctx, object.ListVersionsRequest{Bucket: name, Limit: 1})
	if err == nil && len(page.Entries) > 0 {
		err = from.again(ctx, i.cfg.Engine, &b)
	}
	return false, err
}

// blockWrites makes a bucket read-only for clients. It undoes this and returns an error if an
// operator has skipped the bucket or stopped the import in the meantime.
func (r *run) close(ctx context.Context, name string) error {
	if _, err := r.i.cfg.Engine.UpdateBucket(ctx, name, object.BucketChange{Documents: map[string][]byte{Setting: []byte(r.source.Name)}}); err != nil {
		return err
	}
	j, err := r.i.job(ctx, r.source.Name)
	if err == nil && j.State != Stopped && slices.Contains(j.Buckets, name) {
		return nil
	}
	return errors.Join(errors.New("the bucket is no longer part of an active import"), err, r.i.giveUp(ctx, r.source.Name, []string{name}))
}

// checkImportable returns an error if any bucket of the job cannot be copied, so that the operator
// does not wait for an import that can never finish.
func (i *Importer) possible(ctx context.Context, j *Job) error {
	from, err := i.connect(ctx, j.Source)
	if err != nil {
		return err
	}
	defer from.Close()
	for _, name := range j.Buckets {
		_, err := i.free(ctx, from, name)
		if err == nil || kind.Is(err, kind.NoSuchBucket) {
			err = from.keeps(ctx, name)
		}
		if err != nil && !errors.Is(err, client.ErrAway) {
			return invalid("The bucket %q cannot be imported: %v. Fix the problem, or skip the bucket with: holdfast admin import skip %s %s",
				name, err, shell.Word(j.Source, "SOURCE"), shell.Word(name, "BUCKET"))
		}
	}
	return nil
}

// unselectedBuckets returns the source buckets that are neither imported nor skipped.
func (i *Importer) missed(ctx context.Context, j *Job) ([]string, error) {
	from, err := i.connect(ctx, j.Source)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	names, err := from.buckets(ctx)
	if err != nil {
		return nil, invalid("Cannot list the buckets of the source: %v. Retry when the source is available.", err)
	}
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(j.Buckets, name) || slices.Contains(j.Skipped, name) }), nil
}

// checkAllBucketsSelected returns an error if the job should import all buckets but new ones have
// been created at the source since it started.
func (i *Importer) whole(ctx context.Context, j *Job) error {
	if !j.All {
		return nil
	}
	missed, err := i.missed(ctx, j)
	if err != nil || len(missed) == 0 {
		return err
	}
	return invalid("The source has buckets that are not imported: %s. To copy them, run: holdfast admin import start %s. To skip one, run: holdfast admin import skip %s %s",
		strings.Join(missed, ", "), shell.Word(j.Source, "SOURCE"), shell.Word(j.Source, "SOURCE"), shell.Word(missed[0], "BUCKET"))
}

// Skip removes buckets from an import. The objects copied so far are kept, and the buckets are
// opened for writes.
func (i *Importer) Skip(ctx context.Context, source string, buckets []string) (*Job, error) {
	if len(buckets) == 0 {
		return nil, invalid("Specify the buckets to skip.")
	}
	j, err := i.change(ctx, source, func(j *Job) error {
		if j.over() {
			return invalid("The import has ended: clients already write to the buckets in this cluster.")
		}
		if err := i.offered(ctx, j, buckets); err != nil {
			return err
		}
		j.Skipped = union(j.Skipped, buckets)
		j.Buckets = slices.DeleteFunc(j.Buckets, func(name string) bool { return slices.Contains(buckets, name) })
		if len(j.Buckets) == 0 {
			return invalid("Cannot skip every bucket. To abandon the import, run: holdfast admin import finish %s --abandon", shell.Word(source, "SOURCE"))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if err := i.giveUp(ctx, source, buckets); err != nil {
		return nil, err
	}
	moved, err := i.moved(ctx, source)
	if err != nil {
		return nil, err
	}
	for _, name := range buckets {
		// keep the state: the bucket may have stubs to backfill after the switch
		if m := moved[name]; m == nil || m.Now.Number > 0 {
			continue
		}
		if _, err := documents.Change(ctx, i.cfg.Metadata, &metapb.DocumentChange{Collection: movedCollection, Name: source + "/" + name}); err != nil {
			return nil, err
		}
	}
	return j, nil
}

// checkBucketsKnown returns an error if a bucket is neither part of the job nor present at the
// source.
func (i *Importer) offered(ctx context.Context, j *Job, buckets []string) error {
	all := slices.Concat(j.Buckets, j.Skipped)
	strange := func(name string) bool { return !slices.Contains(all, name) }
	if !slices.ContainsFunc(buckets, strange) {
		return nil
	}
	missed, err := i.missed(ctx, j)
	if err != nil {
		return err
	}
	all = append(all, missed...)
	if n := slices.IndexFunc(buckets, strange); n >= 0 {
		return invalid("The bucket %q is not being imported from %s.", buckets[n], j.Source)
	}
	return nil
}

// union returns the sorted, deduplicated elements of a and b.
func union(a, b []string) []string {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}

package rescue

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/secret"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// savedDir is a directory that was the target of an earlier run.
type savedDir struct {
	root    *os.Root
	keys    *keyUnwrapper
	buckets map[string]*metapb.Bucket
}

// IsRescueDir reports whether dir is the output of a rescue rather than a drive. It checks for the
// presence of a version list.
func IsRescueDir(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, AuxDirName, ListFileName))
	return err == nil
}

// Resend copies versions from dir, where an earlier run saved them, to another target. Versions
// that were saved in encrypted form are decrypted if cfg has their key.
// Other histories stay separate.
func Resend(ctx context.Context, dir string, cfg Config) (*Report, error) {
	ident, err := readIdentity(filepath.Join(dir, AuxDirName))
	if err != nil {
		return nil, err
	}
	parent := filepath.Join(dir, AuxDirName, historiesDirName)
	histories, err := os.ReadDir(parent)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	histories = slices.DeleteFunc(histories, func(h os.DirEntry) bool { return !IsRescueDir(filepath.Join(parent, h.Name())) })
	all := []entrySource{listedEntries(dir)}
	for _, h := range histories {
		all = append(all, listedEntries(filepath.Join(parent, h.Name())))
	}
	r := &run{cfg: cfg, report: &Report{Cluster: ident.Cluster}}
	if err = r.resendDir(ctx, dir, all); r.list == nil {
		return nil, err
	}
	for _, h := range histories {
		if other := (&run{cfg: cfg}); err == nil {
			err = r.saveHistory(History{Name: h.Name()}, other, func() error { return other.resendDir(ctx, filepath.Join(parent, h.Name()), all) })
		}
	}
	sortProblems(r.report.Problems)
	return r.report, err
}

// listedEntries returns the entries in the version list of a saved directory.
func listedEntries(dir string) entrySource {
	return func(visit func(*Entry)) error {
		return copyEntries(filepath.Join(dir, AuxDirName, ListFileName), nil, func(e *Entry) bool { visit(e); return false })
	}
}

// resendDir sends the history that is saved in dir, which is one of all.
func (r *run) resendDir(ctx context.Context, dir string, all []entrySource) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	s := &savedDir{root: root}
	if s.keys, err = newKeyUnwrapper(secret.Cluster{}, nil, nil, r.cfg.CustomerKeys); err != nil {
		return err
	}
	if s.buckets, err = loadBuckets(filepath.Join(dir, AuxDirName)); err != nil {
		return err
	}
	if err := r.openList(listedEntries(dir), all); err != nil {
		return err
	}
	return errors.Join(r.resendAll(ctx, s, filepath.Join(dir, AuxDirName, ListFileName)), r.list.close())
}

// resendAll makes two passes over the saved versions: the first counts them, and the second sends
// them. It then withdraws the versions that the list marks as deleted.
func (r *run) resendAll(ctx context.Context, s *savedDir, path string) (err error) {
	saved, err := openSavedList(path, r.cfg.List)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, saved.close()) }()
	err = saved.forEachKey(func(versions []Entry) error {
		for i := range versions {
			if r.includesBucket(versions[i].Bucket) {
				r.meter.p.Total.add(&versions[i])
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	r.meter.start = time.Now()
	defer r.startProgressReports()()
	if err := saved.forEachKey(func(versions []Entry) error { return r.resendKey(ctx, s, versions) }); err != nil {
		return err
	}
	err = saved.forEachLine(func(e *Entry, _ int64) error {
		if e.State != Deleted || !r.includesBucket(e.Bucket) || !r.list.isInTarget(e) {
			return nil
		}
		return r.list.toWithdraw.add(e)
	})
	if err != nil {
		return err
	}
	return r.withdrawDeleted(ctx)
}

// resendKey sends the saved versions of one key, oldest first.
func (r *run) resendKey(ctx context.Context, s *savedDir, entries []Entry) error {
	for i := range entries {
		e := &entries[i]
		if !r.includesBucket(e.Bucket) {
			continue
		}
		if ctx.Err() != nil {
			return errInterrupted
		}
		if r.list.wasRecovered(e) {
			if err := r.revisitRecovered(ctx, e, func() (*version, error) { return s.unwrapKey(ctx, e) }); err != nil {
				return err
			}
			continue
		}
		late := slices.ContainsFunc(entries[i+1:min(len(entries), i+1+e.Newer)], func(o Entry) bool { return r.list.wasRecovered(&o) })
		if err := r.list.space.err(); err != nil {
			return err
		}
		item, err := s.newItem(ctx, e)
		if err == nil {
			item.OutOfOrder = late
			err = r.putSaved(ctx, item)
		}
		if err := r.classifyResult(ctx, e, err); err != nil {
			return err
		}
		if err := r.recordEntry(e, true); err != nil {
			return err
		}
	}
	return nil
}

// putSaved sends a saved version to the target. A version that is still encrypted is sent only if
// the target is a Store.
func (r *run) putSaved(ctx context.Context, item *Item) (err error) {
	if _, isStore := r.cfg.Target.(*Store); isStore || item.State != Sealed {
		err = r.cfg.Target.Put(ctx, item)
	}
	if err == nil && item.State == Sealed {
		return newRejectedError("%s", item.Reason)
	}
	return err
}

var errNeedSingleKey = errors.New("re-encrypting an SSE-C object requires exactly one --sse-c-key")

// newItem returns an Item that reads the saved file of e.
func (s *savedDir) newItem(ctx context.Context, e *Entry) (*Item, error) {
	if s.buckets[e.Bucket] == nil {
		s.buckets[e.Bucket] = placeholderBucket(e.Bucket)
	}
	i := &Item{Entry: e, Source: s.buckets[e.Bucket], NumParts: max(1, len(e.Parts))}
	file := e.File
	if e.State == Sealed {
		v, err := s.unwrapKey(ctx, e)
		if i.sealed = v.describeSealed(err); i.sealed != nil {
			e.Reason, i.Read = err.Error(), s.partReader(file, i.sealed.storedSizes())
			return i, nil
		}
		if err != nil {
			return nil, newRejectedError("%w", err)
		}
		i.CustomerKey, e.State, e.Reason, e.Record = v.customerKey, Recovered, "", nil
		i.Read = func(_ context.Context, w Sink, from, to int) error { return s.decryptParts(v, file, w, from, to) }
		return i, nil
	}
	if e.Encryption == "SSE-C" {
		if len(s.keys.customer) != 1 {
			return nil, &RejectedError{errNeedSingleKey}
		}
		i.CustomerKey = s.keys.customer[0]
	}
	sizes := e.Parts
	if len(sizes) == 0 {
		sizes = []uint64{e.Size}
	}
	i.Read = s.partReader(file, sizes)
	return i, nil
}

// partReader returns an Item.Read function for a file that consists of parts of the given sizes.
func (s *savedDir) partReader(file string, sizes []uint64) func(context.Context, Sink, int, int) error {
	return func(_ context.Context, w Sink, from, to int) error {
		f, err := s.root.Open(file)
		if err != nil {
			return &sourceError{err}
		}
		defer f.Close()
		var begin, length uint64
		for _, size := range sizes[:from] {
			begin += size
		}
		for _, size := range sizes[from:to] {
			length += size
		}
		n, err := io.Copy(targetWriter{w}, io.NewSectionReader(f, int64(begin), int64(length)))
		if err == nil && uint64(n) != length {
			err = &sourceError{fmt.Errorf("%s is truncated", file)}
		}
		return err
	}
}

// unwrapKey decodes the manifest of a version that was saved in encrypted form, and decrypts its
// object key.
func (s *savedDir) unwrapKey(ctx context.Context, e *Entry) (*version, error) {
	m := &metapb.Manifest{}
	if err := proto.Unmarshal(e.Record, m); err != nil {
		return nil, err
	}
	bucket, err := id.Parse[id.Bucket](e.BucketID)
	if err != nil {
		return nil, err
	}
	v := &version{bucketID: bucket, bucket: s.buckets[e.Bucket], key: e.Key, manifest: m}
	return v, s.keys.unwrapKey(ctx, v)
}

// decryptParts decrypts the parts in the range [from, to) and writes them to w. The file holds the
// encrypted parts concatenated in order.
func (s *savedDir) decryptParts(v *version, file string, w io.Writer, from, to int) error {
	f, err := s.root.Open(file)
	if err != nil {
		return &sourceError{err}
	}
	defer f.Close()
	if !v.manifest.Multipart {
		from, to = 0, len(v.manifest.Parts)
	}
	begin := int64(0)
	for n, p := range v.manifest.Parts[:to] {
		length := seal.SealedLen(int64(p.Size))
		if n >= from {
			if err := decryptPart(v, p, io.NewSectionReader(f, begin, length), w); err != nil {
				return err
			}
		}
		begin += length
	}
	return nil
}

func decryptPart(v *version, p *metapb.Part, src io.Reader, w io.Writer) error {
	key, err := v.objectKey.OpenDataKey(p.WrappedKey, p.Number, [16]byte(p.StreamId))
	if err != nil {
		return &sourceError{err}
	}
	defer key.Zero()
	opener := seal.NewOpener(key, [16]byte(p.StreamId), int64(p.Size), 0, int64(p.Size), targetWriter{w})
	b := make([]byte, 1<<20)
	for {
		n, err := src.Read(b)
		if err := opener.Write(b[:n]); err != nil {
			return wrapSourceError(err)
		}
		if errors.Is(err, io.EOF) {
			return wrapSourceError(opener.Close())
		}
		if err != nil {
			return &sourceError{err}
		}
	}
}

func wrapSourceError(err error) error {
	if err == nil || isTargetError(err) {
		return err
	}
	return &sourceError{err}
}

package rescue

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/zeebo/xxh3"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/secret"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// savedDir is a directory that was the target of an earlier run.
type saved struct {
	root    *os.Root
	keys    *keys
	buckets map[string]*metapb.Bucket
	gone    []Entry // versions that later runs found to be deleted
}

// IsRescueDir reports whether dir contains a version list, which means that it is the output of a
// rescue and not a drive.
func IsSaved(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, Aside, ListName))
	return err == nil
}

// Resend copies the versions that an earlier run saved in dir to another target. Versions that were
// saved encrypted are decrypted if cfg has their key.
func Resend(ctx context.Context, dir string, cfg Config) (*Report, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	s := &saved{root: root}
	if s.keys, err = newKeys(secret.Cluster{}, nil, nil, cfg.Customer); err != nil {
		return nil, err
	}
	if s.buckets, err = loadBuckets(filepath.Join(dir, Aside)); err != nil {
		return nil, err
	}
	all, err := s.load(filepath.Join(dir, Aside, ListName))
	if err != nil {
		return nil, err
	}
	of, err := readIdentity(filepath.Join(dir, Aside))
	if err != nil {
		return nil, err
	}
	r := &run{cfg: cfg, report: &Report{Cluster: of.Cluster}}
	for i := range all {
		if r.wantsBucket(all[i].Bucket) {
			r.meter.p.Total.add(&all[i])
		}
	}
	if r.list, err = openList(cfg.List, identity{of.Cluster, cfg.Store}, cfg.Target, cfg.Has); err != nil {
		return nil, err
	}
	r.meter.begun = time.Now()
	defer r.tell()()
	if err = r.resend(ctx, s, all); err == nil {
		r.gone = slices.DeleteFunc(s.gone, func(e Entry) bool { return !r.wantsBucket(e.Bucket) || !r.list.brought(&e) })
		err = r.withdraw(ctx)
	}
	return r.report, errors.Join(err, r.list.close())
}

// load reads the saved versions from the list at path, sorted by key and then oldest first.
func (s *saved) load(path string) (all []Entry, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		var e Entry
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		switch e.State {
		case Came, Sealed:
			all = append(all, e)
		case Deleted:
			s.gone = append(s.gone, e)
		}
	}
	came := map[xxh3.Uint128]bool{}
	for i := range all {
		if all[i].State == Came {
			came[nameOf(&all[i])] = true
		}
	}
	// stale entries left by a killed run
	all = slices.DeleteFunc(all, func(e Entry) bool { return e.State == Sealed && came[nameOf(&e)] })
	slices.SortStableFunc(all, func(a, b Entry) int {
		return cmp.Or(cmp.Compare(a.Bucket, b.Bucket), cmp.Compare(a.Key, b.Key), cmp.Compare(b.Newer, a.Newer), a.Modified.Compare(b.Modified))
	})
	return all, lines.Err()
}

func (r *run) resend(ctx context.Context, s *saved, all []Entry) error {
	for i := range all {
		e := &all[i]
		if !r.wantsBucket(e.Bucket) {
			continue
		}
		if ctx.Err() != nil {
			return errInterrupted
		}
		if r.list.has(e) {
			e.State, e.Reason = Came, r.list.partly(e)
			r.count(e, true)
			continue
		}
		late := slices.ContainsFunc(all[i+1:min(len(all), i+1+e.Newer)], func(o Entry) bool { return o.Key == e.Key && o.Bucket == e.Bucket && r.list.has(&o) })
		item, err := s.item(ctx, e)
		if err == nil {
			item.Late = late
			err = r.cfg.Target.Put(ctx, item)
		}
		if err := r.judge(ctx, e, err); err != nil {
			return err
		}
		if err := r.note(e, true); err != nil {
			return err
		}
	}
	return nil
}

var errOneKey = errors.New("the object used SSE-C: specify exactly one --sse-c-key to encrypt it with")

// newItem returns an Item that reads the saved file of e.
func (s *saved) item(ctx context.Context, e *Entry) (*Item, error) {
	if s.buckets[e.Bucket] == nil {
		s.buckets[e.Bucket] = unnamed(e.Bucket)
	}
	i := &Item{Entry: e, Source: s.buckets[e.Bucket], Pieces: max(1, len(e.Parts))}
	file := e.File
	if e.State == Sealed {
		v, err := s.open(ctx, e)
		if err != nil {
			return nil, refused("%w", err)
		}
		i.Customer, e.State, e.Reason, e.Record = v.customer, Came, "", nil
		i.Read = func(_ context.Context, w Sink, from, to int) error { return s.unseal(v, file, w, from, to) }
		return i, nil
	}
	if e.Encryption == "SSE-C" {
		if len(s.keys.customer) != 1 {
			return nil, &Refusal{errOneKey}
		}
		i.Customer = s.keys.customer[0]
	}
	i.Read = func(_ context.Context, w Sink, from, to int) error {
		f, err := s.root.Open(file)
		if err != nil {
			return &sourceError{err}
		}
		defer f.Close()
		begin, length := uint64(0), e.Size
		if len(e.Parts) > 0 {
			for _, size := range e.Parts[:from] {
				begin += size
			}
			length = 0
			for _, size := range e.Parts[from:to] {
				length += size
			}
		}
		n, err := io.Copy(targets{w}, io.NewSectionReader(f, int64(begin), int64(length)))
		if err == nil && uint64(n) != length {
			err = &sourceError{fmt.Errorf("%s is truncated", file)}
		}
		return err
	}
	return i, nil
}

// unwrapKey decodes the manifest of a version that was saved encrypted, and decrypts its object
// key.
func (s *saved) open(ctx context.Context, e *Entry) (*version, error) {
	m := &metapb.Manifest{}
	if err := proto.Unmarshal(e.Record, m); err != nil {
		return nil, err
	}
	bucket, err := id.Parse[id.Bucket](e.BucketID)
	if err != nil {
		return nil, err
	}
	v := &version{bucketID: bucket, bucket: s.buckets[e.Bucket], key: e.Key, manifest: m}
	return v, s.keys.open(ctx, v)
}

// decryptParts decrypts the parts in the range [from, to) and writes them to w. The file holds the
// encrypted parts concatenated in order.
func (s *saved) unseal(v *version, file string, w io.Writer, from, to int) error {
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
			if err := unsealPart(v, p, io.NewSectionReader(f, begin, length), w); err != nil {
				return err
			}
		}
		begin += length
	}
	return nil
}

func unsealPart(v *version, p *metapb.Part, from io.Reader, w io.Writer) error {
	key, err := v.object.OpenDataKey(p.WrappedKey, p.Number, [16]byte(p.StreamId))
	if err != nil {
		return &sourceError{err}
	}
	defer key.Zero()
	opener := seal.NewOpener(key, [16]byte(p.StreamId), int64(p.Size), 0, int64(p.Size), targets{w})
	b := make([]byte, 1<<20)
	for {
		n, err := from.Read(b)
		if err := opener.Write(b[:n]); err != nil {
			return wrapSource(err)
		}
		if errors.Is(err, io.EOF) {
			return wrapSource(opener.Close())
		}
		if err != nil {
			return &sourceError{err}
		}
	}
}

func wrapSource(err error) error {
	if err == nil || isTargets(err) {
		return err
	}
	return &sourceError{err}
}

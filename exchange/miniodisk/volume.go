package miniodisk

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tinylib/msgp/msgp"
)

const (
	// slowRead is the time after which a read continues with other drives, if they are sufficient.
	slowRead = 2 * time.Second
	// readTimeout is the time after which a read has failed.
	readTimeout = 30 * time.Second
	// describeGrace is the time that Open waits for the last drives once most have responded.
	describeGrace = 5 * time.Second
	// maxSystemObject limits the memory for a user, a policy or a bucket's settings.
	maxSystemObject = 16 << 20
)

// Config holds the arguments of Open.
type Config struct {
	Drives    []Drive    // the drives of all pools, in any order
	MasterKey *MasterKey // nil if MinIO had no MINIO_KMS_SECRET_KEY
}

// Volume is the content of one MinIO deployment. It uses the drives that were readable when it was
// opened. It is safe for concurrent use.
type Volume struct {
	id        string
	masterKey *MasterKey
	members   []*member
	sets      []*erasureSet
	pools     int
	openErr   error // the reason why one of the drives is missing
	allPools  atomic.Bool
	cache     keyCache
}

// erasureSet is a group of drives that hold the shards of the same keys.
type erasureSet struct {
	members         []*member // by position; nil if missing
	index, poolSize int       // its index among the sets of its pool, and their number
}

// member is a readable drive.
type member struct {
	drive   Drive
	info    DriveInfo
	format  *format
	overdue atomic.Int32 // reads that have been in progress for longer than slowRead
}

// readAt calls Drive.ReadAt. Its error wraps either fs.ErrNotExist or ErrUnavailable.
func (m *member) readAt(ctx context.Context, path string, off int64, n int) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	timer := time.AfterFunc(slowRead, func() { m.overdue.Add(1) })
	data, err := m.drive.ReadAt(ctx, path, off, n)
	if !timer.Stop() {
		m.overdue.Add(-1)
	}
	if ignoreNotExist(err) != nil {
		return nil, unavailable(err)
	}
	return data, err
}

// unavailable wraps ErrUnavailable. It keeps only the text of the cause, because a missing file on
// one drive must not look like a missing object.
func unavailable(cause error) error {
	if errors.Is(cause, ErrUnavailable) {
		return cause
	}
	return fmt.Errorf("%w: %s", ErrUnavailable, cause.Error())
}

// describe returns the readable drives, and the errors of the other drives.
func describe(ctx context.Context, drives []Drive) (members []*member, errs []error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	described, failed := make(chan *member, len(drives)), make(chan error, len(drives))
	for _, d := range drives {
		go func() {
			info, err := d.Describe(ctx)
			if err != nil {
				failed <- err
			} else if f, err := parseFormat(d.Name(), info.Format); err != nil {
				failed <- err
			} else {
				described <- &member{drive: d, info: info, format: f}
			}
		}()
	}
	for i := range drives {
		select {
		case m := <-described:
			if members = append(members, m); len(members) == len(drives)/2+1 {
				defer time.AfterFunc(describeGrace, cancel).Stop()
			}
		case err := <-failed:
			errs = append(errs, err)
		case <-ctx.Done():
			return members, append(errs, fmt.Errorf("no response from %d of %d drives", len(drives)-i, len(drives)))
		}
	}
	return members, errs
}

// Marks returns DriveInfo.Mark by drive UUID, for the readable drives that are not retired.
func Marks(ctx context.Context, drives []Drive) map[string]string {
	members, _ := describe(ctx, drives)
	marks := map[string]string{}
	for _, m := range members {
		if !m.format.retired {
			marks[m.format.XL.This] = m.info.Mark
		}
	}
	return marks
}

// Open arranges drives into sets and pools. It needs only one readable drive; see CheckComplete.
func Open(ctx context.Context, cfg Config) (*Volume, error) {
	members, errs := describe(ctx, cfg.Drives)
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(errs, func(err error) bool { return errors.Is(err, ErrUnsupported) }); i >= 0 {
		return nil, errs[i]
	}
	openErr := unavailable(cmp.Or(cmp.Or(errs...), errors.New("a drive is missing")))
	if len(members) == 0 {
		return nil, openErr
	}
	// All nodes must break ties between pools in the same way.
	slices.SortFunc(members, func(a, b *member) int { return strings.Compare(a.format.XL.Sets[0][0], b.format.XL.Sets[0][0]) })
	v := &Volume{id: members[0].format.ID, masterKey: cfg.MasterKey, members: members, openErr: openErr}
	var pool [][]string
	for _, m := range members {
		f := m.format
		if f.ID != v.id {
			return nil, fmt.Errorf("miniodisk: %s and %s belong to different MinIO deployments", members[0].drive.Name(), m.drive.Name())
		}
		if !slices.EqualFunc(pool, f.XL.Sets, slices.Equal) {
			pool = f.XL.Sets
			v.pools++
			for i, ids := range pool {
				v.sets = append(v.sets, &erasureSet{members: make([]*member, len(ids)), index: i, poolSize: len(pool)})
			}
		}
		set := v.sets[len(v.sets)-len(pool)+f.set]
		if other := set.members[f.position]; other != nil {
			return nil, fmt.Errorf("miniodisk: %s and %s are the same MinIO drive, or copies of it", other.drive.Name(), m.drive.Name())
		}
		set.members[f.position] = m
	}
	return v, nil
}

// ID returns the UUID of the deployment.
func (v *Volume) ID() string { return v.id }

// SetSizes returns the number of drives in each erasure set, including missing drives.
func (v *Volume) SetSizes() (sizes []int) {
	for _, s := range v.sets {
		sizes = append(sizes, len(s.members))
	}
	return sizes
}

// Missing returns the number of drives that were not readable, excluding pools that are missing
// entirely.
func (v *Volume) Missing() int {
	total := 0
	for _, s := range v.sets {
		total += len(s.members)
	}
	return total - len(v.members)
}

// Marks returns the current marks of the volume's drives, like the function Marks.
func (v *Volume) Marks(ctx context.Context) map[string]string {
	var drives []Drive
	for _, m := range v.members {
		drives = append(drives, m.drive)
	}
	return Marks(ctx, drives)
}

// canHide reports whether a write could have been acknowledged by this many drives alone.
func (s *erasureSet) canHide(drives int) bool { return drives > len(s.members)/2 }

// half is the quorum for buckets and delete markers.
func (s *erasureSet) half() int { return (len(s.members) + 1) / 2 }

// incomplete returns the number of drives on which a missing file proves nothing.
func (s *erasureSet) incomplete() (n int) {
	for _, m := range s.members {
		if m == nil || m.info.Healing {
			n++
		}
	}
	return n
}

// CheckComplete returns ErrUnavailable if a pool is missing, or if a set has so few drives that
// keys could go unnoticed.
func (v *Volume) CheckComplete(ctx context.Context) error {
	for _, s := range v.sets {
		if n := s.incomplete(); s.canHide(n) {
			return fmt.Errorf("%d of the %d drives of an erasure set are missing or not fully healed: %w", n, len(s.members), v.openErr)
		}
	}
	if v.allPools.Load() {
		return nil
	}
	content, err := readObject(ctx, v.lookup(ctx, SystemBucket, "pool.bin"))
	pools := 0
	if err == nil {
		pools, err = countPools(content)
	}
	if ignoreNotExist(err) != nil {
		return err
	}
	if pools > v.pools {
		return fmt.Errorf("%w: MinIO had %d pools, but only the drives of %d were found", ErrUnavailable, pools, v.pools)
	}
	v.allPools.Store(true)
	return nil
}

// countPools returns the number of pools that pool.bin lists.
func countPools(content []byte) (int, error) {
	rest, ok := bytes.CutPrefix(content, []byte{1, 0, 1, 0})
	if !ok {
		return 0, fmt.Errorf("%w: pool.bin has the version %.4x", ErrUnsupported, content)
	}
	d := decoder{rest: rest}
	for name := range d.fields() {
		if string(name) != "pls" {
			d.skip()
		} else if n := decode(&d, msgp.ReadArrayHeaderBytes); d.err == nil {
			return int(n), nil
		}
	}
	return 0, fmt.Errorf("%w: pool.bin has no list of pools", ErrCorrupt)
}

// Buckets returns the sorted names of the buckets. It includes a bucket that most drives of a set
// would have if the missing drives had it.
func (v *Volume) Buckets(ctx context.Context) ([]string, error) {
	if err := v.CheckComplete(ctx); err != nil {
		return nil, err
	}
	buckets := map[string]bool{}
	for _, s := range v.sets {
		votes := map[string]int{}
		for _, m := range s.members {
			if m == nil || m.info.Healing {
				continue
			}
			for _, name := range m.info.Buckets {
				if votes[name]++; votes[name] >= s.half() || s.canHide(votes[name]+s.incomplete()) {
					buckets[name] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(buckets)), nil
}

// ReadSystemObject returns an object of SystemBucket as it is stored. It returns fs.ErrNotExist
// only if the drives prove that the object is absent.
func (v *Volume) ReadSystemObject(ctx context.Context, key string) ([]byte, error) {
	k, err := v.Lookup(ctx, SystemBucket, key)
	if err != nil {
		return nil, err
	}
	return readObject(ctx, k)
}

// readObject returns the current version of a key of SystemBucket.
func readObject(ctx context.Context, k *Key) ([]byte, error) {
	fail := func(err error) ([]byte, error) {
		return nil, fmt.Errorf("miniodisk: read %q: %w", SystemBucket+"/"+k.Name, err)
	}
	if k.Err != nil || len(k.Versions) == 0 || k.Versions[len(k.Versions)-1].Marker {
		return fail(cmp.Or(k.Err, fs.ErrNotExist))
	}
	version := k.Versions[len(k.Versions)-1]
	if version.Size > maxSystemObject {
		return fail(fmt.Errorf("%w: it has %d bytes, and the limit is %d", ErrUnsupported, version.Size, maxSystemObject))
	}
	var content bytes.Buffer
	for i := range version.Parts {
		r, err := version.OpenPart(ctx, i, ReadOptions{Parity: ParityIfAvailable})
		if err == nil {
			_, err = io.Copy(&content, r)
			r.Close()
		}
		if err != nil {
			return fail(err)
		}
	}
	return content.Bytes(), nil
}

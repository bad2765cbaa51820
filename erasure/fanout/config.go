package fanout

import (
	"cmp"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/erasure"
	"holdfast/internal/budget"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/underway"
	"holdfast/node"
	"holdfast/node/cache"
	"holdfast/proto/metapb"
)

// Drives finds the drive behind an ID; false means that no way leads to it now.
type Drives interface {
	Drive(id.Drive) (node.Drive, bool)
}

// Config is what a Fanout is made of.
type Config struct {
	Drives Drives
	// Crowded is called soon, and then every second, by each write that waits for memory: uploads that come too slowly may be ended then. It
	// must not block. May be nil.
	Crowded func()
	// Near says that a drive is on this machine: its shards cost no network. nil: all are.
	Near func(id.Drive) bool
	// Cache keeps blocks of drives that are not Near for the next Get. nil: none are kept.
	Cache *cache.Cache
	// Tell has all nodes forget what they remember of a data ID (Forget): it may be wrong. It must not block. May be nil.
	Tell func(id.Data)
	// OnDamage is told of each shard that a drive holds damaged, or should hold and does not: once
	// a request, on several goroutines, and after the request when a slow drive says so late. It
	// must not block. May be nil.
	OnDamage func(node.Shard, id.Drive, error)
	Logger   *slog.Logger
	// BufferLimit lowers the memory in bytes for the buffers of writes, and of reads; 0 keeps the default.
	BufferLimit int64

	// Tests set the rest.

	// maxPutBytes and maxGetBytes bound the block buffers of all writes and of all reads: how many
	// requests can be under way. Default 512 MiB each, some 340 writes of 4+2. They are two because
	// a copy holds some of one while it waits for the other.
	maxPutBytes, maxGetBytes int64
	// aheadBytes is the use of either up to which a request may have more than one stripe in flight.
	// Default 96 stripes of 4+2: more brought no speed with 64 clients.
	aheadBytes int64
	// hedgeMin and hedgeMax bound the delay after which a spare shard is read; hedgeFirst is the
	// delay while nothing is known of the drives. For hedgeMax a late read may go on after its Get has ended. Defaults 5 ms (on a machine whose cores are busy, a
	// quick disk often takes 2 ms, and every stripe that is decoded for it makes that worse), 1 s, 50 ms.
	hedgeMin, hedgeMax, hedgeFirst time.Duration
}

const (
	// putPatience is how long a write waits for memory before it is refused as Unavailable: slow uploads may hold all of it
	// for hours, and who is told so can try another node.
	putPatience = 30 * time.Second
	// stallAfter is how long a reader may take for a stripe before its read gives up its memory for
	// others and goes on in small pieces.
	stallAfter = time.Second
	// stripesInFlight of one write: while one is written the next is read.
	stripesInFlight = 2
	// grace is how long a write waits for slow drives once enough shards are durable; graceShare
	// is added to it, as a share of the time that the write has taken.
	grace      = 500 * time.Millisecond
	graceShare = 0.5
	// graceMax bounds that wait once the body has ended, however long it took: shards that are durable and that no record
	// names yet are orphans to a sweep.
	graceMax = 10 * time.Second
	// maxStuck is how many abandoned writes one drive may still hold before it is passed over, and how
	// many reads before it is asked last: each keeps a block buffer.
	maxStuck = 4
)

func (c *Config) validate() error {
	if c.Drives == nil {
		return fmt.Errorf("fanout: Config needs Drives")
	}
	c.maxPutBytes = cmp.Or(c.maxPutBytes, 512<<20)
	c.maxGetBytes = cmp.Or(c.maxGetBytes, 512<<20)
	c.aheadBytes = cmp.Or(c.aheadBytes, 96*6*65*node.BlockAlign) // 96 stripes of six blocks of 65 pages
	if n := c.BufferLimit; n > 0 {
		c.maxPutBytes, c.maxGetBytes, c.aheadBytes = min(c.maxPutBytes, n), min(c.maxGetBytes, n), min(c.aheadBytes, n/2)
	}
	c.hedgeMin = cmp.Or(c.hedgeMin, 5*time.Millisecond)
	c.hedgeMax = cmp.Or(c.hedgeMax, time.Second)
	c.hedgeFirst = cmp.Or(c.hedgeFirst, 50*time.Millisecond)
	if c.OnDamage == nil {
		c.OnDamage = func(node.Shard, id.Drive, error) {}
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return nil
}

// Fanout writes and reads erasure-coded data on many drives. Safe for concurrent use.
type Fanout struct {
	cfg    Config
	codecs erasure.Codecs
	blocks blockPool
	shells sync.Pool // *stripe without buffers
	puts   *budget.Budget
	gets   *budget.Budget
	// stalled counts what readers hold that have stalled; each has one block.
	stalled *budget.Budget
	health  health
	stats   counters
	// background are goroutines that outlive their request because a drive holds them.
	background underway.Count
	mending    atomic.Int32 // calls of Mend under way
	mended     sync.Map     // id.Data that they are about → chan struct{}, closed at their end
}

// New makes a Fanout.
func New(cfg Config) (*Fanout, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	f := &Fanout{
		cfg:     cfg,
		puts:    budget.New(budget.Config{Bytes: cfg.maxPutBytes, Ahead: cfg.aheadBytes, Patience: putPatience, Crowded: cfg.Crowded}),
		gets:    budget.New(budget.Config{Bytes: cfg.maxGetBytes, Ahead: cfg.aheadBytes}),
		stalled: budget.New(budget.Config{}),
	}
	f.shells.New = func() any { return new(stripe) }
	return f, nil
}

// Ref says where data is: enough to read it.
type Ref struct {
	Data   id.Data
	Layout erasure.Layout
	Drives []id.Drive // of each shard, in order; zero where a shard was not written
}

// NewRef takes a Ref from the record of a placement.
func NewRef(data id.Data, p *metapb.Placement) (Ref, error) {
	layout, err := erasure.FromProto(p.GetLayout())
	if err != nil {
		return Ref{}, kind.Wrap(kind.Damaged, err, "fanout: the placement of %s", data)
	}
	ref := Ref{Data: data, Layout: layout, Drives: make([]id.Drive, len(p.GetDrives()))}
	for i, b := range p.GetDrives() {
		if len(b) == 0 {
			continue
		}
		if ref.Drives[i], err = id.FromBytes[id.Drive](b); err != nil {
			return Ref{}, kind.Wrap(kind.Damaged, err, "fanout: drive %d of %s", i, data)
		}
	}
	return ref, ref.validate()
}

func (r *Ref) validate() error {
	if err := r.Layout.Validate(); err != nil {
		return kind.Wrap(kind.Damaged, err, "fanout: the placement of %s", r.Data)
	}
	if len(r.Drives) != r.Layout.Shards() {
		return kind.New(kind.Damaged, "fanout: the placement of %s names %d drives for %s", r.Data, len(r.Drives), r.Layout.Scheme)
	}
	return nil
}

// Close waits for what slow drives still hold of ended requests. It does not wait for calls that are under way.
func (f *Fanout) Close() error {
	f.background.Wait()
	return nil
}

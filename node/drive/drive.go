package drive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/vfs"
	"holdfast/node"
	"holdfast/node/drive/blob"
	"holdfast/node/drive/index"
	"holdfast/node/drive/kv"
	"holdfast/node/drive/log"
)

// The errors of Open.
var (
	// ErrForeign: the drive belongs to another cluster.
	ErrForeign = errors.New("drive: belongs to another cluster")
	// ErrFormat: a newer program wrote the drive.
	ErrFormat = errors.New("drive: format is newer than this program")
	// ErrLocked: another process uses the drive.
	ErrLocked = errors.New("drive: in use by another process")
	// ErrNotFormatted: the directory is no drive (and not empty, if Config.Create).
	ErrNotFormatted = errors.New("drive: not a drive")
)

// ErrStillOpen is an error of Close: a part of a drive that is out has not ended yet, or, with kind.Full, there is no room for the tables
// that Badger writes when it closes. The drive refuses everything, and keeps its lock.
var ErrStillOpen = errors.New("drive: not closed yet")

// The names in a drive's directory.
const (
	identityName = "drive.json"
	lockName     = "lock"
	cleanName    = "clean"
	shardsName   = "shards"
	blobsName    = "blobs"
	raftName     = "raft"
	badgerName   = "badger"
	lostName     = "lost-shards"
)

// Config says which directory is the drive and how it is kept.
type Config struct {
	// Path is the drive's directory; made if Create.
	Path string
	// Cluster must be the drive's; zero accepts any (tools that only look).
	Cluster id.Cluster
	// Create formats an empty directory, and gives the drive this ID; zero: a random one.
	Create bool
	ID     id.Drive
	// Mark is written into a drive that is formatted, for ReadIdentity to tell.
	Mark string
	// ReserveBytes is the free space below which the drive takes no shards, so that Badger, which
	// writes through mmap, never meets a full file system. Default 1 % of it, at least 256 MiB,
	// at most 4 GiB.
	ReserveBytes int64
	// BlobBytes is the length from which on a shard gets a file of its own. Default 256 KiB.
	BlobBytes int64
	// SegmentBytes is the size of a log segment. Default 64 MiB.
	SegmentBytes int64
	// MemTableBytes is the least size of Badger's memtables. To have one written out it has to be filled. Default 16 MiB.
	MemTableBytes int64
	// FS is the file system, but for Badger's. Default vfs.OS.
	FS vfs.FS
	// OnDamage, if set, is told once, on a goroutine of its own, that the database was found damaged: it takes
	// and gives nothing more until the drive is opened anew. So it is of a drive that went out for want of room.
	OnDamage func(id.Drive, error)
	// Logger takes what operators should know; default none.
	Logger *slog.Logger

	hungAfter  time.Duration // how long a call to the disk may take until the drive counts as out
	laterAfter time.Duration // how long after Open the work begins that it has left
	// allocate, if set, replaces fallocate for the ballast in tests.
	allocate func(f *os.File, n int64) error
}

const (
	// defaultBlobBytes: below it the log wins (16 writers: 3 times at 64 KiB, 1.3 at 256 KiB, even at
	// 512 KiB), for a file costs an fdatasync, an inode and a share of a directory's; above it the
	// copy into the log and the zeros written ahead cost more. BenchmarkThreshold measures it.
	defaultBlobBytes = 256 << 10
	// maxBlobBytes keeps a shard within one record of the log.
	maxBlobBytes = log.MaxPayload / 2
)

func (c *Config) validate() error {
	if c.Path == "" {
		return errors.New("drive: Config needs Path")
	}
	if c.FS == nil {
		c.FS = vfs.OS{}
	}
	if c.BlobBytes == 0 {
		c.BlobBytes = defaultBlobBytes
	}
	if c.BlobBytes < 1 || c.BlobBytes > maxBlobBytes {
		return fmt.Errorf("drive: BlobBytes of %d", c.BlobBytes)
	}
	if c.MemTableBytes == 0 {
		c.MemTableBytes = defaultMemTable
	}
	if c.MemTableBytes < minMemTable {
		return fmt.Errorf("drive: MemTableBytes of %d", c.MemTableBytes)
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.hungAfter == 0 {
		c.hungAfter = defaultHungAfter
	}
	if c.laterAfter == 0 {
		c.laterAfter = defaultLaterAfter
	}
	return nil
}

// Drive is an open drive.
type Drive struct {
	cfg      Config
	log      *slog.Logger
	disk     *vfs.Watched // cfg.FS
	identity Identity
	lock     io.Closer
	presence presence
	clean    bool // the last stop was
	fresh    bool // Badger was made anew

	db          *kv.DB
	ballast     *kv.Ballast
	compactions *kv.Compactions
	index       *index.Index
	blobs       *blob.Store
	shard       *log.Log // the shard log

	space   space
	gc      collector
	later   later
	landing landing

	out         atomic.Pointer[error]
	wentOut     chan struct{}  // closed when the drive goes out
	ended       chan struct{}  // closed when Close has given its last answer
	hangs       atomic.Bool    // what hung last said
	underway    sync.WaitGroup // operations
	gate        sync.RWMutex   // guards closed: nothing is under way after it but what was before
	closed      bool
	damaged     atomic.Bool           // Open found a part of the shard log damaged or gone
	damagedTo   log.Pos               // where the last of these parts ends that Open has read
	lost        atomic.Bool           // see LostShards
	unsound     atomic.Pointer[error] // what the last VerifyTables found
	flushMu     sync.Mutex
	flushed     uint64
	flushAsked  time.Time
	raftMu      sync.Mutex
	raft        *log.Log
	before      rest   // what the last stop has left
	summary     []byte // of the raft log, for the next start
	raftDamaged atomic.Bool
	closing     chan struct{} // holds one while a Close is under way, and after the last
	closeEnds   chan error    // has the end of an attempt that outlasted its Close
	closeErr    error

	manifestFailed atomic.Bool // see markManifest
}

var _ node.Drive = (*Drive)(nil)

// Open opens the drive at cfg.Path. After an unclean stop it replays its logs.
func Open(ctx context.Context, cfg Config) (*Drive, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	d, err := attempt(ctx, cfg)
	if kind.Is(err, kind.Damaged) {
		// The database was found damaged when it was read. It is marked, and replaced now.
		d, err = attempt(ctx, cfg)
	}
	if err != nil && kind.Of(err) == kind.Unknown && says(err.Error(), func(e syscall.Errno) bool { return vfs.IsFull(e) }) {
		err = kind.Wrap(kind.Full, err, "drive: open %s", cfg.Path) // no inode, or a quota: it opens when there is room
	}
	return d, err
}

func attempt(ctx context.Context, cfg Config) (*Drive, error) {
	d := &Drive{cfg: cfg, wentOut: make(chan struct{}), ended: make(chan struct{}), closing: make(chan struct{}, 1)}
	d.disk = vfs.Watch(kv.GuardWrites(cfg.FS, func() *kv.Ballast { return d.ballast }))
	d.cfg.FS = d.disk
	d.gc.init(d)
	if err := d.open(ctx); err != nil {
		d.closeParts() // the mark of a clean stop is gone, so whatever they say is made good
		if d.lock != nil {
			d.lock.Close()
		}
		return nil, err
	}
	return d, nil
}

func (d *Drive) open(ctx context.Context) error {
	if d.cfg.Create {
		if err := d.cfg.FS.MkdirAll(d.cfg.Path, 0o700); err != nil {
			return fmt.Errorf("drive: make %s: %w", d.cfg.Path, err)
		}
	}
	if err := d.takeLock(); err != nil {
		return err
	}
	if err := d.identify(); err != nil {
		return err
	}
	d.log = d.cfg.Logger.With("drive", d.identity.Drive.String(), "path", d.cfg.Path)
	if err := d.rememberPlace(); err != nil {
		return err
	}
	if err := d.space.init(d.cfg); err != nil {
		return err
	}
	if err := d.roomToOpen(); err != nil {
		return err
	}
	if err := d.takeClean(); err != nil {
		return err
	}
	if err := d.openBadger(ctx); err != nil {
		return err
	}
	if err := d.openShards(ctx); err != nil {
		return err
	}
	d.gc.start()
	d.startLater()
	go d.watchPresence()
	return nil
}

func (d *Drive) takeLock() error {
	if _, err := d.cfg.FS.Stat(d.cfg.Path); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %s does not exist", ErrNotFormatted, d.cfg.Path)
	}
	lock, err := d.cfg.FS.Lock(filepath.Join(d.cfg.Path, lockName))
	if errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("%w: %s", ErrLocked, d.cfg.Path)
	}
	if err != nil {
		return fmt.Errorf("drive: lock %s: %w", d.cfg.Path, err)
	}
	d.lock = lock
	return nil
}

// takeClean learns whether the last stop was clean, and sees to it that the next one is not
// unless Close says so.
func (d *Drive) takeClean() error {
	path := filepath.Join(d.cfg.Path, cleanName)
	b, err := vfs.ReadFile(d.cfg.FS, path, int64(restHead+maxSummary+8))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = d.cfg.FS.Remove(path)
	}
	if err == nil {
		err = d.cfg.FS.SyncDir(d.cfg.Path)
	}
	if err != nil {
		return fmt.Errorf("drive: remove the mark of a clean stop of %s: %w", d.cfg.Path, err)
	}
	d.clean = true
	d.before = decodeRest(b)
	d.later.owed.Store(d.before.blobs)
	return nil
}

// ID is the drive's identifier.
func (d *Drive) ID() id.Drive { return d.identity.Drive }

// Cluster is the cluster that the drive belongs to.
func (d *Drive) Cluster() id.Cluster { return d.identity.Cluster }

// Clean reports whether the stop before this Open was clean.
func (d *Drive) Clean() bool { return d.clean }

// Fresh reports whether Badger was made anew by this Open: the drive is new, or its database was
// missing or beyond use. The shard index has been rebuilt; what replicas kept there is gone.
func (d *Drive) Fresh() bool { return d.fresh }

// The raft log is cut as fast as it grows, every time Badger has flushed a memtable: small segments
// are cut soon, and a few that were cut are enough to go on with.
const (
	raftSegmentBytes = 16 << 20
	raftSpares       = 2
)

// OpenRaftLog opens the log of the drive's group replicas, and replays all of it.
func (d *Drive) OpenRaftLog(replay func(p log.Pos, kind uint8, payload []byte) error) (*log.Log, error) {
	d.raftMu.Lock()
	defer d.raftMu.Unlock()
	if d.raft != nil {
		return nil, errors.New("drive: raft log is open already")
	}
	l, err := log.Open(d.raftConfig(), log.Pos{}, replay)
	if err != nil {
		return nil, fmt.Errorf("drive: open raft log: %w", err)
	}
	d.raft = l
	return l, nil
}

func (d *Drive) raftConfig() log.Config {
	cfg := d.logConfig(raftName)
	cfg.Contiguous = true // several records are in flight, and each continues the previous one
	if cfg.Spares = raftSpares; cfg.SegmentBytes == 0 {
		cfg.SegmentBytes = raftSegmentBytes
	}
	return cfg
}

// ResetRaftLog moves a raft log that does not open aside, in place of the one moved before it, so
// that OpenRaftLog begins an empty one. The replicas must then take new raft IDs.
func (d *Drive) ResetRaftLog() error {
	d.raftMu.Lock()
	defer d.raftMu.Unlock()
	if d.raft != nil {
		return errors.New("drive: raft log is open")
	}
	dir := filepath.Join(d.cfg.Path, raftName)
	aside := dir + quarantineSuffix
	if err := os.RemoveAll(aside); err != nil {
		return fmt.Errorf("drive: clear %s: %w", aside, err)
	}
	if err := d.cfg.FS.Rename(dir, aside); err != nil {
		return fmt.Errorf("drive: move raft log aside: %w", err)
	}
	if err := d.cfg.FS.SyncDir(d.cfg.Path); err != nil {
		return d.fail(fmt.Errorf("drive: sync %s: %w", d.cfg.Path, err))
	}
	return nil
}

func (d *Drive) logConfig(name string) log.Config {
	return log.Config{
		FS:           d.cfg.FS,
		Dir:          filepath.Join(d.cfg.Path, name),
		Identity:     d.identity.Drive.String() + "/" + name,
		SegmentBytes: d.cfg.SegmentBytes,
		OnFailure:    d.Fail,
		Logger:       d.log.With("log", name),
	}
}

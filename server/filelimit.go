package server

import (
	"context"
	"fmt"
	"log/slog"
	"math/bits"
	"slices"
	"sync"
	"time"

	"holdfast/internal/health"
	"holdfast/internal/listen"
	"holdfast/internal/sysinfo"
	"holdfast/internal/wait"
	"holdfast/node/drive"
)

const (
	// baseFiles and baseMappings are set aside for everything except drives and clients: connections
	// to peers and targets, the audit log, the heap and thread stacks.
	baseFiles, baseMappings = 512, 4096
	// tableHeadroom is the factor by which the number of tables must be able to grow. It covers
	// compactions and moving replicas, and gives the operator time to raise a limit.
	tableHeadroom = 2
	// limitCheckInterval is the time between two counts of the tables.
	limitCheckInterval = time.Minute
	// tableCountTimeout is how long a check waits for slow disks before it uses their previous counts.
	tableCountTimeout = time.Second
)

// maxClientConns returns the maximum number of concurrent client connections, which is at most half
// of the limit on open files. The rest is reserved for the drives. There is no need to raise the
// soft limit, because the Go runtime does so at startup.
func maxClientConns(fileLimit int) int { return max(1, min(fileLimit/2, listen.DefaultMaxConns)) }

// neededLimits returns the lowest limits that leave enough headroom for the drives and their tables
// while clients use all connections that maxClientConns allows.
func neededLimits(drives, tables int) sysinfo.Limits {
	use := drive.ResourceUse(drives, tables*tableHeadroom)
	files := baseFiles + use.Files
	return sysinfo.Limits{Files: files + min(files, listen.DefaultMaxConns), Mappings: baseMappings + use.Mappings}
}

// limitMonitor compares the limits of the process with the needs of its drives. It counts tables in
// the directories, so that a drive also counts if a limit prevents it from opening.
type limitMonitor struct {
	mu     sync.Mutex
	drives map[string]*tableCount // by path
	logged health.List            // problems at the last check
}

// tableCount is the last known number of tables on a drive.
type tableCount struct {
	tables   int
	counting bool // a hung disk must not block more than one goroutine
}

// add starts monitoring the drives at the given paths.
func (m *limitMonitor) add(paths ...string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.drives == nil {
		m.drives = map[string]*tableCount{}
	}
	for _, path := range paths {
		m.drives[path] = &tableCount{}
	}
}

// watchLimits checks the limits periodically, until ctx is done.
func (s *server) watchLimits(ctx context.Context) {
	s.limits.add(s.cfg.driveDirs()...)
	for {
		s.limits.check(sysinfo.ProcessLimits(), s.cfg.Logger)
		if wait.Sleep(ctx, limitCheckInterval) != nil {
			return
		}
	}
}

// check counts the tables and logs the problems that are new. Calls must not overlap.
func (m *limitMonitor) check(limits sysinfo.Limits, log *slog.Logger) {
	runWithTimeout(tableCountTimeout, m.countTables)
	problems := m.problems(limits)
	for _, p := range problems {
		if !slices.Contains(m.logged, p) {
			log.Warn(p.String())
		}
	}
	m.logged = problems
}

// countTables updates the counts. A drive that cannot be listed keeps its previous count.
func (m *limitMonitor) countTables() {
	var all sync.WaitGroup
	m.mu.Lock()
	for path, c := range m.drives {
		if c.counting {
			continue
		}
		c.counting = true
		all.Go(func() {
			n, err := drive.CountTables(path)
			m.mu.Lock()
			defer m.mu.Unlock()
			if c.counting = false; err == nil {
				c.tables = n
			}
		})
	}
	m.mu.Unlock()
	all.Wait()
}

// problems describes the limits that are too low. It does not access the drives. The suggested
// values are rounded up to a power of two, so that the text does not change with every table.
func (m *limitMonitor) problems(limits sysinfo.Limits) (l health.List) {
	m.mu.Lock()
	defer m.mu.Unlock()
	tables := 0
	for _, c := range m.drives {
		tables += c.tables
	}
	needed := neededLimits(len(m.drives), tables)
	if limits.Files < needed.Files {
		remedy := fmt.Sprintf("Raise the hard limit to %d or more (ulimit -Hn, LimitNOFILE in systemd, or --ulimit nofile in Docker), and restart the node", 1<<bits.Len(uint(needed.Files)))
		l.Add(health.LimitTooLow, health.Subject{}, remedy,
			"the open file limit of %d leaves too little headroom for the drives and their metadata tables, and drives can go offline when it is reached", limits.Files)
	}
	if limits.Mappings < needed.Mappings {
		remedy := fmt.Sprintf("Run `sysctl -w vm.max_map_count=%d` on the host, and add the setting to /etc/sysctl.d", 1<<bits.Len(uint(needed.Mappings)))
		l.Add(health.LimitTooLow, health.Subject{}, remedy,
			"vm.max_map_count of %d leaves too little headroom for the metadata tables, and the node can crash when it is reached", limits.Mappings)
	}
	return l
}

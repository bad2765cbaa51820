package trace

import (
	"context"
	"slices"
	"sync"
	"time"

	"holdfast/internal/id"
)

// Phase is an activity that a request can wait for.
type Phase int

// The phases, in order of precedence. While several are in progress, time counts toward the first
// one only, so the phases of a request never add up to more than its duration. For example, a
// bucket lookup during authorization counts as Metadata.
const (
	Memory Phase = iota
	Metadata
	Drives
	Client
	Authorization
	numPhases
)

// Span measures the phases of one request. It is safe for concurrent use, even after the request
// has finished.
type Span struct {
	mu         sync.Mutex
	changed    time.Time // when active or driveCalls last changed
	active     [numPhases]int
	spent      [numPhases]time.Duration
	drives     []driveTime // at most one for each drive of the cluster
	driveCalls int         // calls in progress, to all drives

	slowestLeader     string // peer address
	slowestLeaderTime time.Duration
}

// driveTime tracks how long a request has had at least one call in flight to a given drive.
type driveTime struct {
	drive  id.Drive
	active int
	since  time.Time // when active became positive
	spent  time.Duration
}

type spanKey struct{}

// Start returns a new Span, and a copy of ctx that carries it.
func Start(ctx context.Context) (context.Context, *Span) {
	s := new(Span)
	return context.WithValue(ctx, spanKey{}, s), s
}

// FromContext returns the Span in ctx, or nil.
func FromContext(ctx context.Context) *Span {
	s, _ := ctx.Value(spanKey{}).(*Span)
	return s
}

// Interval is a phase in progress.
type Interval struct {
	span  *Span
	phase Phase
}

// Enter starts a phase. The caller must call Leave on the result.
func (s *Span) Enter(p Phase) Interval {
	if s != nil {
		s.addActive(p, 1)
	}
	return Interval{s, p}
}

// Leave ends the phase.
func (i Interval) Leave() {
	if i.span != nil {
		i.span.addActive(i.phase, -1)
	}
}

func (s *Span) addActive(p Phase, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance(time.Now())
	s.active[p] += n
}

// advance adds the time since the last change to the active phase with the highest precedence. The
// Drives phase counts only while a drive call is in flight. At other times, a write is waiting for
// parity or checksum computation.
func (s *Span) advance(now time.Time) {
	for p := range numPhases {
		if s.active[p] > 0 && (p != Drives || s.driveCalls > 0) {
			s.spent[p] += now.Sub(s.changed)
			break
		}
	}
	s.changed = now
}

// StartDriveCall records the start of a call to a drive, and returns a function that records its
// end. Drive calls run in the background, so they do not start a phase. Their durations are used to
// identify the slowest drive.
func (s *Span) StartDriveCall(drive id.Drive) (done func()) {
	if s == nil {
		return func() {}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.drives, func(d driveTime) bool { return d.drive == drive })
	if i < 0 {
		i, s.drives = len(s.drives), append(s.drives, driveTime{drive: drive})
	}
	s.advance(time.Now())
	s.driveCalls++
	if s.drives[i].active++; s.drives[i].active == 1 {
		s.drives[i].since = s.changed
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.advance(time.Now())
		s.driveCalls--
		if s.drives[i].active--; s.drives[i].active == 0 {
			s.drives[i].spent += s.changed.Sub(s.drives[i].since)
		}
	}
}

// StartLeaderCall records the start of a call to the metadata leader at a peer address, and returns a
// function that records its end.
func (s *Span) StartLeaderCall(address string) (done func()) {
	if s == nil {
		return func() {}
	}
	start := time.Now()
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if took := time.Since(start); took >= s.slowestLeaderTime {
			s.slowestLeader, s.slowestLeaderTime = address, took
		}
	}
}

// phases returns the breakdown of a request with the given total duration. It includes the elapsed
// time of calls that are still in flight, because the slowest drive is often the one whose call was
// abandoned.
func (s *Span) phases(total time.Duration) *Phases {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.advance(now)
	for _, d := range s.spent {
		total -= d
	}
	p := &Phases{
		Memory: s.spent[Memory], Authorization: s.spent[Authorization], Metadata: s.spent[Metadata],
		Drives: s.spent[Drives], Client: s.spent[Client], Other: max(0, total),
	}
	for _, d := range s.drives {
		if d.active > 0 {
			d.spent += now.Sub(d.since)
		}
		if p.SlowestDrive == nil || d.spent > p.SlowestDrive.Duration {
			p.SlowestDrive = &DriveCall{ID: d.drive.String(), Duration: d.spent}
		}
	}
	if s.slowestLeader != "" {
		p.SlowestLeader = &LeaderCall{Address: s.slowestLeader, Duration: s.slowestLeaderTime}
	}
	return p
}

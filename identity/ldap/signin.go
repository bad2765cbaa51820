package ldap

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/wait"
)

const (
	// maxPassword is the maximum length of a password in bytes.
	maxPassword = 1024
	// maxConcurrentSignIns limits the connections that unauthenticated clients can cause.
	maxConcurrentSignIns = 8
	// maxPendingSignIns also counts the waiting sign-ins, which hold memory that other requests need.
	maxPendingSignIns = 200
	// signInTimeout limits the duration of a sign-in, including the wait for a connection.
	signInTimeout = 20 * time.Second
	// failureDuration is the minimum duration of a failed sign-in. It hides whether the user exists.
	failureDuration = time.Second
)

// Errors of Authenticate.
var (
	// ErrRejected means that the user does not exist, is inactive, or has a different password.
	ErrRejected = errors.New("wrong user name or password")
	// ErrThrottled means that too many sign-ins have failed for the name or from the address.
	ErrThrottled = errors.New("too many failed sign-ins")
	errBusy      = errors.New("too many sign-ins are waiting for the directory")
)

// Authenticate verifies a user's password and returns the user, who is active. address is the IP
// address of the client. Errors never contain the password, nor a name that is not a user's, because
// it might be a misplaced password. With ErrRejected, the result is the user whose password was wrong or
// who is inactive, or nil.
func (d *Directory) Authenticate(ctx context.Context, address, name, password string) (*User, error) {
	ctx, cancel := context.WithTimeout(ctx, signInTimeout)
	defer cancel()
	name = strings.TrimSpace(name)
	// Servers accept a bind with an empty password as anonymous (RFC 4513). Some end a password at NUL.
	if password == "" || password[0] == 0 || len(password) > maxPassword || !isValidName(name) {
		return nil, ErrRejected
	}
	if !d.signIns.allows(address, name, time.Now()) {
		return nil, ErrThrottled
	}
	defer d.signIns.pending.Add(-1)
	if d.signIns.pending.Add(1) > maxPendingSignIns {
		return nil, errBusy
	}
	select {
	case d.signIns.running <- struct{}{}:
	case <-ctx.Done():
		return nil, errBusy
	}
	start := time.Now()
	u, err := d.authenticate(ctx, address, name, password)
	<-d.signIns.running
	if errors.Is(err, ErrRejected) {
		_ = wait.Sleep(ctx, d.signIns.failureDuration-time.Since(start)) // the outcome is the same
	}
	return u, err
}

func (d *Directory) authenticate(ctx context.Context, address, name, password string) (u *User, err error) {
	if !d.signIns.allows(address, name, time.Now()) { // other attempts may have failed during the wait
		return nil, ErrThrottled
	}
	// A client that disconnects must not abort the attempt, or its failure would not be counted.
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline)
	defer cancel()
	err = d.withConn(ctx, func(c *conn) (err error) {
		u, err = c.signIn(name, password)
		return err
	})
	if err != nil {
		return nil, err
	}
	if u == nil || u.Inactive != "" {
		d.signIns.recordFailure(address, name, time.Now())
		return u, ErrRejected
	}
	return u, nil
}

// signIn returns the user with the given name, or nil. The user is inactive if the password is wrong.
func (c *conn) signIn(name, password string) (*User, error) {
	entry, err := c.findUser(name)
	if entry == nil {
		return nil, err
	}
	u, err := c.parseUser(entry)
	if err != nil || u.Inactive != "" {
		return u, err
	}
	if !u.HasName(name) { // a server matches more spellings than Fold does, and each would have its own rate limit
		return nil, nil
	}
	err = c.request(func() error { return c.ldap.Bind(entry.DN, password) })
	if isRejection(err) {
		u.Inactive = "the directory rejected the password"
		return u, nil
	} else if err != nil {
		return nil, fmt.Errorf("cannot verify a password: %w", err)
	}
	if err := c.bindLookupAccount(); err != nil {
		return nil, err
	}
	return c.resolveUser(entry, name)
}

// signInLimiter limits the concurrency of sign-ins, and the rate of failures on this node.
type signInLimiter struct {
	running         chan struct{}
	pending         atomic.Int64
	failureDuration time.Duration

	mu               sync.Mutex
	names, addresses failureCounter
}

func newSignInLimiter() *signInLimiter {
	return &signInLimiter{
		running: make(chan struct{}, maxConcurrentSignIns), failureDuration: failureDuration,
		names:     failureCounter{burst: 5, interval: time.Minute, seed: maphash.MakeSeed()},
		addresses: failureCounter{burst: 100, interval: time.Second, seed: maphash.MakeSeed()},
	}
}

func (l *signInLimiter) allows(address, name string, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.names.allows(Fold(name), now) && l.addresses.allows(network(address), now)
}

func (l *signInLimiter) recordFailure(address, name string, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.names.add(Fold(name), now)
	l.addresses.add(network(address), now)
}

// network returns the /64 network of an IPv6 address, all of which one client may control. It
// returns other addresses unchanged.
func network(address string) string {
	if ip, err := netip.ParseAddr(address); err == nil && ip.Is6() && !ip.Is4In6() {
		return netip.PrefixFrom(ip, 64).Masked().String()
	}
	return address
}

// failureCounter allows each key a burst of failures, and then one failure per interval. Keys are
// hashed to a fixed number of slots, so a flood of other keys can neither exhaust memory nor evict a
// key.
type failureCounter struct {
	burst    int
	interval time.Duration
	seed     maphash.Seed
	clearAt  [1 << 16]time.Time // when all failures of a slot have expired
}

func (f *failureCounter) slot(key string) *time.Time {
	return &f.clearAt[maphash.String(f.seed, key)%uint64(len(f.clearAt))]
}

func (f *failureCounter) allows(key string, now time.Time) bool {
	return f.slot(key).Sub(now) <= time.Duration(f.burst-1)*f.interval
}

func (f *failureCounter) add(key string, now time.Time) {
	slot := f.slot(key)
	*slot = now.Add(max(slot.Sub(now), 0) + f.interval)
}

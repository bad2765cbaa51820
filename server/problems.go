package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"path/filepath"
	"slices"
	"time"

	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"

	"holdfast/cluster/operations"
	"holdfast/identity/access"
	"holdfast/internal/health"
	"holdfast/internal/pki"
	"holdfast/internal/plaintext"
	"holdfast/internal/quantity"
	"holdfast/internal/release"
	"holdfast/internal/secret"
	"holdfast/internal/sysinfo"
)

// condition returns this node's problems, which are shown in the cluster status.
func (s *server) condition(accessStore *access.Store) operations.Condition {
	now := time.Now()
	c := operations.Condition{Started: s.startTime, Unopened: append(s.core.storage.unopened.list(), s.core.storage.outOfSpaceDrives()...), Corrupt: s.core.storage.corruptDrives()}
	c.Unverified, c.Recoveries = s.unverifiedDrives() // read first, because the verification can find losses
	for _, d := range s.core.storage.drivesWithLostShards() {
		c.DrivesWithLosses = append(c.DrivesWithLosses, d.ID().String())
	}
	c.Load = s.metrics.Load()
	c.Backups = s.backups.Report()
	c.RootDigest, c.Jobs = s.rootDigest(), s.jobs.Statuses()
	c.Problems = clockProblems(now, s.directory.Clocks())
	if shown, err := s.certificate.getCertificate(&tls.ClientHelloInfo{}); err == nil && shown.Leaf != nil {
		c.Problems = append(c.Problems, certificateProblems(shown.Leaf, cmp.Or(s.cfg.TLSCert, filepath.Join(s.cfg.certsDir(), "public.crt")), now)...)
	}
	c.Problems = slices.Concat(c.Problems, s.limits.problems(sysinfo.ProcessLimits()), s.bootstrapProblems(), s.core.storage.snapshotProblems(), passwordProblems(s.cfg.Root))
	c.Problems = slices.Concat(c.Problems, s.network.copyProblems(), s.frontend.gate.problems())
	for _, problem := range accessStore.DirectoryProblems() {
		c.Problems.Add(health.LDAPFailing, health.Subject{}, "To test a sign-in, run `holdfast admin ldap check USER`", "%s", problem)
	}
	if api := s.api.Load(); api != nil {
		c.Problems = append(c.Problems, api.ProxyProblems()...)
	}
	c.Notes = append(s.core.storage.quarantineNotes(), s.metadataDriveNotes()...)
	return c
}

// exchangeProblems returns the problems of event delivery, of replication in both directions, and
// of the takeover.
func (s *server) exchangeProblems(ctx context.Context, accessStore *access.Store) (l health.List, err error) {
	if d := s.core.storage.events.Load(); d != nil {
		l, err = d.targets.Problems(ctx)
	}
	if !s.frontend.gate.isClosed() {
		summary, takeoverErr := s.readTakeover(ctx)
		l, err = append(l, takeoverProblems(&summary)...), cmp.Or(err, takeoverErr)
	}
	rejected, rejectedErr := accessStore.RejectedSources(ctx)
	for _, r := range rejected {
		remedy := "Run `holdfast admin replication source add NAME --buckets " + plaintext.ShellWord(r.Bucket, "BUCKET") + "`, and configure that cluster with the new credentials"
		l.Add(health.ReplicationRefused, health.Subject{Bucket: r.Bucket}, remedy, "another cluster tried to replicate to bucket %s with user access key %s", r.Bucket, r.AccessKey)
	}
	if err = cmp.Or(err, rejectedErr); err != nil || s.directory.View().Level >= release.Replication {
		return l, err
	}
	sources, err := accessStore.Sources(ctx)
	if len(sources) > 0 {
		l.Add(health.ReplicationRefused, health.Subject{}, "Run `holdfast admin upgrade finish`", "replicas from other clusters are not accepted until the upgrade is finished")
	}
	return l, err
}

// passwordProblems returns a problem if the root password is weak. It does not say why, because
// administrators without root access can read the status.
func passwordProblems(root secret.Root) (l health.List) {
	if root.IsWeak() {
		l.Add(health.PasswordWeak, health.Subject{}, "Set a random password and restart the node", "its root password is easy to guess")
	}
	return l
}

// rootDigest returns a value that is equal on all nodes that have the same root credentials. Each
// installation of the OS package generates its own, and such nodes still form a cluster.
func (s *server) rootDigest() string {
	key, err := s.cfg.root.Derive("root credentials digest", sha256.Size)
	if err != nil { // the root key is not known yet
		return ""
	}
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(s.cfg.Root.User + "\n" + s.cfg.Root.Password()))
	return hex.EncodeToString(mac.Sum(nil))
}

// outOfSpaceDrives returns the drives that were taken offline because other programs filled their
// file systems.
func (s *storage) outOfSpaceDrives() (offline []operations.UnopenedDrive) {
	s.mu.Lock()
	drives := slices.Clone(s.drives)
	s.mu.Unlock()
	for _, d := range drives {
		if d.IsOutOfSpace() && !s.currentView().IsRetired(d.ID()) {
			st := d.Status()
			offline = append(offline, operations.UnopenedDrive{Path: st.Path, Reason: st.Reason, Advice: adviceFreeSpace})
		}
	}
	return offline
}

// snapshotProblems returns a problem for each drive that has no room for a metadata replica.
func (s *storage) snapshotProblems() (l health.List) {
	s.mu.Lock()
	drives := slices.Clone(s.drives)
	s.mu.Unlock()
	for _, d := range drives {
		if n := s.host.SnapshotShortfall(d.ID()); n > 0 {
			l.Add(health.MetadataCopyBlocked, health.Subject{Drive: d.ID().String()}, "If this persists, delete objects or add drives",
				"drive %s needs %s more free space to receive a metadata replica", d.Status().Path, quantity.FormatBytes(n))
		}
	}
	return l
}

// corruptDrives returns the drives whose metadata is corrupt and waiting to be repaired. It
// omits retired drives, whose state no longer affects redundancy.
func (s *storage) corruptDrives() (corrupt []operations.CorruptDrive) {
	for d, reason := range s.opener.PendingRepairs() {
		if open := s.Find(d); open != nil && !s.currentView().IsRetired(d) {
			corrupt = append(corrupt, operations.CorruptDrive{ID: d.String(), Path: open.Status().Path, Reason: reason.Error()})
		}
	}
	slices.SortFunc(corrupt, func(a, b operations.CorruptDrive) int { return cmp.Compare(a.Path, b.Path) })
	return corrupt
}

// maxClockSkew is the largest acceptable difference between the clocks of two nodes. The status
// reports a larger difference as a problem. The limit is well below the 15 minutes at which
// signature verification fails.
const maxClockSkew = time.Minute

// clockProblems returns a problem if the local clock differs by more than maxClockSkew from the
// clocks of most other nodes.
func clockProblems(now time.Time, peerClocks []time.Time) (l health.List) {
	if len(peerClocks) == 0 {
		return nil
	}
	ahead := make([]time.Duration, len(peerClocks))
	for i, t := range peerClocks {
		ahead[i] = now.Sub(t)
	}
	slices.SortFunc(ahead, func(a, b time.Duration) int { return cmp.Compare(a.Abs(), b.Abs()) })
	median := ahead[(len(ahead)-1)/2].Round(time.Second)
	if median.Abs() <= maxClockSkew {
		return nil
	}
	side := "ahead of"
	if median < 0 {
		side = "behind"
	}
	l.Add(health.ClockSkew, health.Subject{}, "Synchronize it, for example with chrony; at 15 minutes of skew, client requests are rejected",
		"its clock is %s %s the other nodes", median.Abs(), side)
	return l
}

// maxExpiryWarning is the maximum time before a certificate expires that the status starts to show
// a warning. Short-lived certificates get a shorter warning period, because they are renewed closer
// to their expiry.
const maxExpiryWarning = 14 * 24 * time.Hour

// certificateProblems returns a problem if the certificate is not currently valid or expires soon.
func certificateProblems(cert *x509.Certificate, path string, now time.Time) (l health.List) {
	const remedy = "Replace the file; the server loads it without a restart"
	if fault := pki.ValidityProblem(cert, now); fault != "" {
		l.Add(health.CertificateInvalid, health.Subject{}, remedy, "clients reject its certificate %s: %s", path, fault)
	} else if cert.NotAfter.Sub(now) < min(maxExpiryWarning, cert.NotAfter.Sub(cert.NotBefore)/6) {
		l.Add(health.CertificateExpiring, health.Subject{}, remedy, "its certificate %s expires on %s UTC", path, cert.NotAfter.UTC().Format(time.DateTime))
	}
	return l
}

// certificateExpiry returns the Unix time at which the client-facing certificate expires, or 0 if
// it is unknown.
func (s *server) certificateExpiry() float64 {
	shown, err := s.certificate.getCertificate(nil)
	if err != nil || shown.Leaf == nil {
		return 0
	}
	return float64(shown.Leaf.NotAfter.Unix())
}

// maxBootstrapProblems is the maximum number of bootstrap errors shown in the status. The log
// contains all errors.
const maxBootstrapProblems = 5

// bootstrapProblems describes the entries of the --bootstrap file that could not be applied.
func (s *server) bootstrapProblems() (l health.List) {
	a := s.bootstrap.Load()
	if a == nil {
		return nil
	}
	all := a.Problems()
	for _, p := range all[:min(len(all), maxBootstrapProblems)] {
		l.Add(health.BootstrapFailed, health.Subject{}, "Correct the problem; the node retries automatically", "cannot apply %s from --bootstrap: %v", p.Entry, p.Err)
	}
	if more := len(all) - len(l); more > 0 {
		l.Add(health.BootstrapFailed, health.Subject{}, "See the node's log", "cannot apply %d more entries from --bootstrap", more)
	}
	return l
}

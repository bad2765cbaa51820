package server

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"holdfast/cluster/operations"
	"holdfast/internal/pki"
	"holdfast/internal/sysinfo"
)

// condition returns this node's problems, which are shown in the cluster status.
func (s *server) condition() operations.Condition {
	now := time.Now()
	c := operations.Condition{Started: s.startTime, Unopened: append(s.core.storage.unopened.list(), s.core.storage.outOfSpaceDrives()...), Corrupt: s.core.storage.corruptDrives()}
	c.Load = s.metrics.Load()
	c.Backups = s.backups.Report()
	if text := clockProblem(now, s.directory.Clocks()); text != "" {
		c.Problems = append(c.Problems, text)
	}
	if shown, err := s.certificate.getCertificate(&tls.ClientHelloInfo{}); err == nil && shown.Leaf != nil {
		path := cmp.Or(s.cfg.TLSCert, filepath.Join(s.cfg.certsDir(), "public.crt"))
		if text := certificateProblem(shown.Leaf, path, now); text != "" {
			c.Problems = append(c.Problems, text)
		}
	}
	c.Problems = slices.Concat(c.Problems, s.limits.problems(sysinfo.ProcessLimits()), s.bootstrapProblems())
	c.Notes = append(s.core.storage.quarantineNotes(), s.metadataDriveNotes()...)
	return c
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

// corruptDrives returns the drives whose metadata is corrupt and waiting to be repaired. It
// omits retired drives, whose state no longer affects redundancy.
func (s *storage) corruptDrives() (corrupt []operations.CorruptDrive) {
	for d, reason := range s.opener.PendingRepairs() {
		if open := s.Find(d); open != nil && !s.currentView().IsRetired(d) {
			corrupt = append(corrupt, operations.CorruptDrive{Path: open.Status().Path, Reason: reason.Error()})
		}
	}
	slices.SortFunc(corrupt, func(a, b operations.CorruptDrive) int { return cmp.Compare(a.Path, b.Path) })
	return corrupt
}

// maxClockSkew is the largest acceptable difference between the clocks of two nodes. The status
// reports a larger difference as a problem. The limit is well below the 15 minutes at which
// signature verification fails.
const maxClockSkew = time.Minute

// clockProblem returns a warning if the local clock differs by more than maxClockSkew from the
// clocks of most other nodes. Otherwise it returns "".
func clockProblem(now time.Time, peerClocks []time.Time) string {
	if len(peerClocks) == 0 {
		return ""
	}
	ahead := make([]time.Duration, len(peerClocks))
	for i, t := range peerClocks {
		ahead[i] = now.Sub(t)
	}
	slices.SortFunc(ahead, func(a, b time.Duration) int { return cmp.Compare(a.Abs(), b.Abs()) })
	median := ahead[(len(ahead)-1)/2].Round(time.Second)
	if median.Abs() <= maxClockSkew {
		return ""
	}
	side := "ahead of"
	if median < 0 {
		side = "behind"
	}
	return fmt.Sprintf("its clock is %s %s the other nodes. Synchronize it, for example with chrony; at 15 minutes of skew, client requests are rejected", median.Abs(), side)
}

// maxExpiryWarning is the maximum time before a certificate expires that the status starts to show
// a warning. Short-lived certificates get a shorter warning period, because they are renewed closer
// to their expiry.
const maxExpiryWarning = 14 * 24 * time.Hour

// certificateProblem returns a warning if the certificate is not currently valid or expires soon,
// and "" otherwise.
func certificateProblem(cert *x509.Certificate, path string, now time.Time) string {
	if fault := pki.ValidityProblem(cert, now); fault != "" {
		return fmt.Sprintf("clients reject its certificate %s: %s. Replace the file; the server loads it without a restart", path, fault)
	}
	if left := cert.NotAfter.Sub(now); left < min(maxExpiryWarning, cert.NotAfter.Sub(cert.NotBefore)/6) {
		return fmt.Sprintf("its certificate %s expires on %s UTC. Replace the file; the server loads it without a restart", path, cert.NotAfter.UTC().Format(time.DateTime))
	}
	return ""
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
func (s *server) bootstrapProblems() (lines []string) {
	a := s.bootstrap.Load()
	if a == nil {
		return nil
	}
	all := a.Problems()
	for _, p := range all[:min(len(all), maxBootstrapProblems)] {
		lines = append(lines, fmt.Sprintf("cannot apply %s from --bootstrap: %v. Correct the problem; the node retries automatically", p.Entry, p.Err))
	}
	if more := len(all) - len(lines); more > 0 {
		lines = append(lines, fmt.Sprintf("cannot apply %d more entries from --bootstrap; see the node's log", more))
	}
	return lines
}

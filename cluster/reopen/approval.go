package reopen

import (
	"context"
	"path/filepath"
	"time"

	"holdfast/internal/wait"
)

// approvalLifetime limits an approval, so that it cannot apply to later damage. It allows for the
// verification of a large database.
const approvalLifetime = time.Hour

// ApproveSetAside records that an operator permits the drive at path to set its damaged metadata aside
// without proof, even if that causes an outage. The approval ends when the drive has been opened.
func (o *Opener) ApproveSetAside(path string) { o.approvals.Store(filepath.Clean(path), time.Now()) }

func (o *Opener) isApproved(path string) bool {
	at, ok := o.approvals.Load(filepath.Clean(path))
	return ok && time.Since(at.(time.Time)) < approvalLifetime
}

func (o *Opener) endApproval(path string) { o.approvals.Delete(filepath.Clean(path)) }

// backOff waits before the next attempt to open the drive at path. A new approval ends the wait.
func (o *Opener) backOff(ctx context.Context, path string, delay time.Duration) error {
	for approved := o.isApproved(path); delay > 0 && o.isApproved(path) == approved; delay -= readinessPollInterval {
		if err := wait.Sleep(ctx, min(delay, readinessPollInterval)); err != nil {
			return err
		}
	}
	return nil
}

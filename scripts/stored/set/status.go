package set

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"holdfast/internal/wait"
)

const (
	// awaitTimeout allows for re-encoding a whole set on a busy machine.
	awaitTimeout  = 5 * time.Minute
	awaitInterval = 200 * time.Millisecond
)

// Await repeats a request until done accepts the response.
func (c *Client) Await(ctx context.Context, r Request, done func(*Response) bool) error {
	for deadline := time.Now().Add(awaitTimeout); ; {
		resp, err := c.Do(ctx, r)
		if err != nil || done(resp) {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s %s: timed out; last response: %d %v %s", r.Method, r.Target, resp.Status, resp.Header, resp.Body)
		}
		if err := wait.Sleep(ctx, awaitInterval); err != nil {
			return err
		}
	}
}

// AwaitStatus waits until the cluster status has all the given fields; see Response.Fields.
func (c *Client) AwaitStatus(ctx context.Context, fields ...string) error {
	err := c.Await(ctx, Request{As: Root, Method: "GET", Target: "/-/admin/v1/status"}, func(r *Response) bool {
		got, err := r.Fields()
		return err == nil && !slices.ContainsFunc(fields, func(want string) bool { return !slices.Contains(got, want) })
	})
	if err != nil {
		return fmt.Errorf("wait for %q: %w", fields, err)
	}
	return nil
}

// FinishUpgrade finishes the upgrade, retrying until all nodes have learned each other's versions.
func (c *Client) FinishUpgrade(ctx context.Context) error {
	return c.awaitOK(ctx, Request{As: Root, Method: "POST", Target: "/-/admin/v1/upgrade/finish"})
}

func (c *Client) awaitOK(ctx context.Context, r Request) error {
	return c.Await(ctx, r, func(r *Response) bool { return r.Status == http.StatusOK })
}

// FinishSchemeChange verifies that the set's scheme change is still in progress, lets it finish,
// and checks all objects. Afterwards the status no longer matches the recorded response.
func (s *Set) FinishSchemeChange(ctx context.Context, c *Client) error {
	if err := c.AwaitStatus(ctx, "schemes/counted=true", "schemes/data/state=old", "schemes/data/state=current"); err != nil {
		return err
	}
	if err := responseError(c.Do(ctx, Request{As: Root, Method: "POST", Target: "/-/admin/v1/rebalance/resume"})); err != nil {
		return fmt.Errorf("resume re-encoding: %w", err)
	}
	if err := c.AwaitStatus(ctx, "schemes/counted=true", "schemes/left_count=0"); err != nil {
		return err
	}
	for _, o := range s.Objects {
		if err := o.Check(ctx, c); err != nil {
			return fmt.Errorf("after re-encoding: %w", err)
		}
	}
	return nil
}

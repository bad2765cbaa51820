package session

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/api/admin"
	"holdfast/cluster/operations"
)

const (
	// StatusCheckTimeout is the timeout for each additional check that "admin status" runs, such as
	// the credential check.
	StatusCheckTimeout = time.Second
	// maxCredentialCheckNodes is the maximum number of nodes that CheckNodeCredentials contacts.
	maxCredentialCheckNodes = 32
)

// CheckNodeCredentials checks whether the nodes accept this machine's root credentials. It returns
// a warning that lists the rejecting nodes, or "" if there are none.
//
// Each installation of the OS package generates its own credentials. Nodes with different
// credentials still form a cluster, but some of them then reject clients.
func (c *Client) CheckNodeCredentials(ctx context.Context, nodes []operations.NodeStatus) string {
	ctx, cancel := context.WithTimeout(ctx, StatusCheckTimeout)
	defer cancel()
	var mu sync.Mutex
	var mismatched []string
	var wg sync.WaitGroup
	for _, n := range nodes[:min(len(nodes), maxCredentialCheckNodes)] {
		if !n.Alive || n.S3 == "" || n.State == operations.StateGone {
			continue
		}
		wg.Go(func() {
			var result struct{}
			// No release implements this path, so the request has no side effects. It returns 404
			// for valid credentials and 403 for invalid ones.
			err := c.callEndpoint(ctx, &url.URL{Scheme: "https", Host: n.S3}, admin.Message{Method: http.MethodGet, Path: admin.Prefix + "credentials"}, &result)
			var apiErr *APIError
			if errors.As(err, &apiErr) && apiErr.Status == http.StatusForbidden {
				mu.Lock()
				defer mu.Unlock()
				mismatched = append(mismatched, cmp.Or(n.Name, n.ID))
			}
		})
	}
	wg.Wait()
	if len(mismatched) == 0 {
		return ""
	}
	slices.Sort(mismatched)
	return "different root credentials are configured on " + strings.Join(mismatched, ", ") + ": copy the file " + packagePaths().credentials + " to all nodes and restart them one at a time"
}

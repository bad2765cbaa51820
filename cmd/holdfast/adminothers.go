package main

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

	"holdfast/cluster/operate"
)

const (
	// statusCheckTimeout is the timeout for each additional check that "admin status" runs, such as
	// the credential check.
	othersPatience = time.Second
	// maxCredentialCheckNodes is the maximum number of nodes that checkNodeCredentials contacts.
	maxOthers = 32
)

// checkNodeCredentials returns a warning that lists the nodes that reject this machine's root
// credentials, or "" if there are none. Each package installation generates its own credentials. A
// cluster still forms if they differ, but some of its nodes then reject clients.
func (c *adminClient) otherCredentials(ctx context.Context, nodes []operate.NodeStatus) string {
	ctx, cancel := context.WithTimeout(ctx, othersPatience)
	defer cancel()
	var mu sync.Mutex
	var refuse []string
	var asked sync.WaitGroup
	for _, n := range nodes[:min(len(nodes), maxOthers)] {
		if !n.Alive || n.S3 == "" || n.State == operate.StateGone {
			continue
		}
		asked.Go(func() {
			var answer struct{}
			// No release implements this path, so the request has no side effects. It returns 404
			// for valid credentials and 403 for invalid ones.
			err := c.ask(ctx, &url.URL{Scheme: "https", Host: n.S3}, http.MethodGet, "credentials", nil, "", &answer)
			var told *apiError
			if errors.As(err, &told) && told.Status == http.StatusForbidden {
				mu.Lock()
				defer mu.Unlock()
				refuse = append(refuse, cmp.Or(n.Name, n.ID))
			}
		})
	}
	asked.Wait()
	if len(refuse) == 0 {
		return ""
	}
	slices.Sort(refuse)
	return "different root credentials are configured on " + strings.Join(refuse, ", ") + ": copy the file " + byPackage().credentials + " to all nodes and restart them one at a time"
}

//go:build integration

package sim

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"holdfast/api/admin"
	"holdfast/cluster/revive"
	"holdfast/identity/sigv4"
	rescuedisk "holdfast/rescue/disk"
)

const (
	// reviveDelay is how long the operator waits for the groups to elect leaders.
	reviveDelay = 10 * time.Second
	// operatorTimeout is how long the operator may need to restore service or redundancy.
	operatorTimeout = 3 * time.Minute
)

// Send implements admin.Transport. Unlike server.Ready, it reaches a node that has no quorum.
func (n *node) Send(ctx context.Context, m admin.Message, result any) error {
	request, err := http.NewRequestWithContext(ctx, m.Method, "http://"+n.ip+":9000"+m.Path+"?"+m.Query.Encode(), nil)
	if err != nil {
		return err
	}
	sigv4.Sign(request, sigv4.Credentials{AccessKey: rootUser, SecretKey: rootPassword}, region, "s3", time.Now(), fmt.Sprintf("%x", sha256.Sum256(nil)))
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return n.c.net.Host(n.ip).Dial(ctx, address)
	}}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %s", m.Path, response.Status, body)
	}
	return json.Unmarshal(body, result)
}

// isServing reports whether all running nodes are ready.
func (c *cluster) isServing() bool {
	return !slices.ContainsFunc(c.runningNodes(), func(n *node) bool { return n.readyServer() == nil })
}

// restoreService waits until the running nodes are ready and all groups have had leaders for
// stableSeconds. It revives groups as necessary, and reconnects all drives if a group has no copy.
func (r *historyRun) restoreService() {
	var report *revive.LossReport
	var err error
	stable, lastProgress := 0, time.Now()
	if !r.await(operatorTimeout, func() bool {
		n := r.runningNodes()[0]
		if report, err = admin.FindLosses.Call(r.t.Context(), n, admin.None{}); err == nil && report.Leaderless == 0 && r.isServing() {
			if stable++; stable%2 == 1 {
				r.checkStatus()
			}
			return stable == stableSeconds
		}
		switch stable = 0; {
		case err != nil || len(report.Lost) == 0 || report.Restoring || len(report.Unsearched) > 0:
		case time.Since(lastProgress) < reviveDelay:
			return false
		case !r.isComplete() && slices.ContainsFunc(report.Lost, func(g revive.LostGroup) bool { return g.From.IsZero() && g.Restore == nil }):
			r.connectOnly(r.slots)
		default:
			r.revive(n, report)
		}
		lastProgress = time.Now()
		return false
	}) {
		r.t.Fatalf("service is not restored: %+v, %v\n%s", report, err, r.describeProblems())
	}
}

func (r *historyRun) revive(n *node, plan *revive.LossReport) {
	if r.healthy {
		r.t.Fatalf("a fault within the tolerance requires a recovery: %+v", plan)
	}
	r.revivals++
	_, err := admin.Revive.Call(r.t.Context(), n, admin.Confirmation{Code: plan.Code})
	r.logEvent("%d groups are revived: %v", len(plan.Lost), err)
	if err == nil && len(plan.Lost) == plan.Groups { // the latest recovery takes precedence
		for _, s := range r.slots {
			s.mayPrevail = false
		}
	}
}

// restoreRedundancy waits for full redundancy. After a fault beyond the tolerance, the operator first
// rescues and deletes the objects that are not served, and then accepts the losses.
func (r *historyRun) restoreRedundancy() {
	if r.checkObjects(); !r.healthy {
		r.logEvent("the operator accepts the losses")
		for _, o := range r.objects {
			if o.owed != mustServe {
				r.must(o.delete(r.t.Context(), r.engine(0)))
				o.deleted, o.owed = true, mustServe
			}
		}
		r.replaceLapsedDrives()
	}
	if !r.await(operatorTimeout, func() bool {
		if r.healthy { // the warning about a clone outlasts the clone
			return r.isHealthy() && r.checkStatus().Redundancy.Full
		}
		r.acceptLosses()
		return r.isHealthy() && isOK(r.checkStatus())
	}) {
		r.t.Fatalf("redundancy is not restored: %s", r.describeProblems())
	}
	r.checkObjects()
	r.healthy = true
	r.logEvent("redundancy is full")
}

// replaceLapsedDrives replaces the drives that a single server keeps offline because of their history.
func (r *historyRun) replaceLapsedDrives() {
	n, lapsed := r.nodes[0], r.anyServer().Groups.Status(r.t.Context()).Lapsed
	if len(lapsed) == 0 {
		return
	}
	n.stop()
	var emptied []string
	for _, path := range n.drives() {
		d, err := rescuedisk.ReadIdentity(path)
		if r.must(err); lapsed[d.ID].ID != "" {
			r.logEvent("%s is replaced with an empty drive", filepath.Base(path))
			r.must(errors.Join(os.RemoveAll(path), os.Mkdir(path, 0o700)))
			emptied = append(emptied, path)
		}
	}
	n.start()
	r.restoreService()
	operator := r.anyServer().Operator
	for _, path := range emptied {
		if _, err := rescuedisk.ReadIdentity(path); err != nil { // the server waits for a confirmation
			_, err = operator.AddDrive(r.t.Context(), "", path)
			r.must(err)
		}
	}
	// Every simulated process has its own directory, so the new drives do not have the old paths.
	for d := range lapsed {
		_, err := operator.RemoveDrive(r.t.Context(), d.String(), true)
		r.logEvent("drive %s is removed: %v", d, err)
	}
	r.snapshots = nil // they are copies of other drives
	r.takeSnapshot()
}

// eraseCommand matches the command that an operator copies from the status.
var eraseCommand = regexp.MustCompile(`holdfast admin metadata erase (\w+) ([\w-]+)`)

// acceptLosses acknowledges all recoveries, and erases the replicas of other histories. It
// ignores errors, because the codes change while the cluster still finds such replicas.
func (c *cluster) acceptLosses() {
	operator, s := c.anyServer().Operator, c.status()
	for _, p := range s.Problems {
		if args := eraseCommand.FindStringSubmatch(p.Remedy); args != nil {
			n, err := operator.EraseKeptReplicas(c.t.Context(), args[1], args[2])
			c.logEvent("%d replicas on drive %s are erased: %v", n, args[1], err)
		}
	}
	if s.RecoveryCode != "" {
		n, err := operator.AcknowledgeRecoveries(c.t.Context(), s.RecoveryCode)
		c.logEvent("%d recoveries are acknowledged: %v", n, err)
	}
}

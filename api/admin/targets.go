package admin

import (
	"context"
	"encoding/json"
	"errors"
	"math"

	"holdfast/exchange/replicator"
	"holdfast/exchange/targets"
	"holdfast/identity/policy"
)

// Replication reports replication progress. It is implemented by *replicator.Scanner.
type Replication interface {
	Report(ctx context.Context) ([]replicator.Scan, error)
	Tally(ctx context.Context, bucket, after string) (*replicator.Tally, error)
}

// TargetSecrets is the request body of targets/add. These values cannot be query parameters,
// because parameters are logged.
type TargetSecrets struct {
	URL string `json:"url"` // may contain a token in its query string
	CA  string `json:"ca,omitempty"`
	targets.Credentials
}

func (s *TargetSecrets) formatBody() ([]byte, error) { return json.Marshal(s) }

func (s *TargetSecrets) parseBody(text []byte) error {
	if json.Unmarshal(text, s) != nil || s.URL == "" {
		return errors.New("invalid request body: want JSON with a url and credentials")
	}
	return nil
}

// TargetSpec is the request of AddTarget. See targets.Target for the meaning of the fields.
type TargetSpec struct {
	Name          string `query:"target"`
	Kind          string `query:"kind"`
	Format        string `query:"format"`
	Topic         string `query:"topic"`
	Exchange      string `query:"exchange"`
	Batch         int64  `query:"batch,blank"`
	Core          bool   `query:"core"`
	Region        string `query:"region"`
	AllowHTTP     bool   `query:"allow_http"`
	ReplicateSSEC bool   `query:"replicate_sse_c"`
	TargetSecrets
}

// TargetRef identifies a target.
type TargetRef struct {
	Target string `query:"target"`
}

// TargetRemoval is the request of RemoveTarget.
type TargetRemoval struct {
	Target string `query:"target"`
	Force  bool   `query:"force"`
}

// TargetAccount is the request of DenyTarget.
type TargetAccount struct {
	Target  string `query:"target"`
	Account string `query:"account"`
}

// TargetGrant is the request of AllowTarget.
type TargetGrant struct {
	TargetAccount
	Buckets []string `query:"buckets"`
}

// VersionScan is the request of CountReplicatedVersions.
type VersionScan struct {
	Bucket string `query:"bucket"`
	After  string `query:"after"`
}

func targetRoutes() []*route {
	return []*route{ListTargets.route, AddTarget.route, RemoveTarget.route, AllowTarget.route, DenyTarget.route, TestTarget.route}
}

// ListTargets returns the targets and their backlogs.
var ListTargets = declare("GET targets", policy.AdminGetBucketTarget, func(ctx context.Context, c *call, _ None) ([]targets.Status, error) {
	return c.cfg.Targets.Status(ctx)
})

// AddTarget adds or replaces a target, which can redirect replicated objects or audit entries. The
// body holds the URL and credentials.
var AddTarget = declare("POST targets/add", policy.AdminSetBucketTarget, func(ctx context.Context, c *call, r TargetSpec) (*targets.Status, error) {
	return c.cfg.Targets.Add(ctx, targets.Target{
		Name: r.Name, Kind: r.Kind, URL: r.URL, Format: r.Format, Topic: r.Topic, Exchange: r.Exchange, Batch: int(min(r.Batch, math.MaxInt32)),
		Core: r.Core, Region: r.Region, AllowHTTP: r.AllowHTTP, ReplicateSSEC: r.ReplicateSSEC, CA: r.CA,
	}, r.Credentials)
})

// RemoveTarget deletes a target and its credentials.
var RemoveTarget = declare("POST targets/remove", policy.AdminSetBucketTarget,
	func(ctx context.Context, c *call, r TargetRemoval) (map[string]string, error) {
		return map[string]string{"removed": r.Target}, c.cfg.Targets.Remove(ctx, r.Target, r.Force)
	})

// AllowTarget allows an account's buckets to use a target.
var AllowTarget = declare("POST targets/allow", policy.AdminSetBucketTarget, func(ctx context.Context, c *call, r TargetGrant) (*targets.Status, error) {
	return c.cfg.Targets.Allow(ctx, r.Target, r.Account, r.Buckets)
})

// DenyTarget revokes an account's access to a target.
var DenyTarget = declare("POST targets/deny", policy.AdminSetBucketTarget, func(ctx context.Context, c *call, r TargetAccount) (*targets.Status, error) {
	return c.cfg.Targets.Deny(ctx, r.Target, r.Account)
})

// TestTarget sends a test event to a target.
var TestTarget = declare("POST targets/test", policy.AdminTestTarget, func(ctx context.Context, c *call, r TargetRef) (map[string]string, error) {
	return map[string]string{"tested": r.Target}, c.cfg.Targets.SendTestEvent(ctx, r.Target)
})

func replicationRoutes() []*route {
	return []*route{ListReplicationScans.route, CountReplicatedVersions.route}
}

// ListReplicationScans returns the buckets whose existing objects are being replicated.
var ListReplicationScans = declare("GET replication", policy.AdminReplicationInfo, func(ctx context.Context, c *call, _ None) ([]replicator.Scan, error) {
	return c.cfg.Replication.Report(ctx)
})

// CountReplicatedVersions counts versions by replication status for a limited time, and returns a
// cursor from which to resume.
var CountReplicatedVersions = declare("GET replication/versions", policy.AdminReplicationInfo,
	func(ctx context.Context, c *call, r VersionScan) (*replicator.Tally, error) {
		return c.cfg.Replication.Tally(ctx, r.Bucket, r.After)
	}, slow)

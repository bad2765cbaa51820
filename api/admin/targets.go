package admin

import (
	"context"
	"encoding/json"
	"errors"
	"net/url"
	"strconv"

	"holdfast/cluster/operations"
	"holdfast/exchange/replicator"
	"holdfast/exchange/targets"
)

// Targets manages event targets. It is implemented by *targets.Targets.
type Targets interface {
	Add(ctx context.Context, t targets.Target, c targets.Credentials) (*targets.Status, error)
	Remove(ctx context.Context, name string, force bool) error
	Allow(ctx context.Context, name, account string, buckets []string) (*targets.Status, error)
	Deny(ctx context.Context, name, account string) (*targets.Status, error)
	SendTestEvent(ctx context.Context, name string) error
	Status(ctx context.Context) ([]targets.Status, error)
}

// Replication reports replication progress. It is implemented by *replicator.Scanner.
type Replication interface {
	Report(ctx context.Context) ([]replicator.Scan, error)
	Tally(ctx context.Context, bucket, after string) (*replicator.Tally, error)
}

func replicationScansCall(r Replication) call {
	return call{handle: func(ctx context.Context, _ url.Values) (any, error) { return r.Report(ctx) }}
}

// replicationTallyCall returns the endpoint that counts object versions by replication status. Each
// request scans for a limited time and returns a cursor from which the next request can resume.
func replicationTallyCall(r Replication) call {
	return call{params: []string{"bucket", "after"}, handle: func(ctx context.Context, q url.Values) (any, error) {
		return r.Tally(ctx, q.Get("bucket"), q.Get("after"))
	}}
}

// TargetSecrets is the request body of targets/add. These values cannot be query parameters,
// because parameters are logged.
type TargetSecrets struct {
	URL string `json:"url"` // may contain a token in its query string
	CA  string `json:"ca,omitempty"`
	targets.Credentials
}

func parseTargetSecrets(text []byte) (any, error) {
	var s TargetSecrets
	if json.Unmarshal(text, &s) != nil || s.URL == "" {
		return nil, errors.New("invalid request body: want JSON with a url and credentials")
	}
	return s, nil
}

func targetCalls(t Targets) map[string]call {
	add := mutatingCall([]string{"target", "kind", "format", "topic", "exchange", "batch", "core", "region", "allow_http", "replicate_sse_c"}, func(ctx context.Context, q url.Values) (any, error) {
		s, _ := ctx.Value(bodyKey{}).(TargetSecrets)
		core, err := boolParam(q, "core")
		if err != nil {
			return nil, err
		}
		plain, err := boolParam(q, "allow_http")
		if err != nil {
			return nil, err
		}
		ssec, err := boolParam(q, "replicate_sse_c")
		if err != nil {
			return nil, err
		}
		batch := 0
		if text := q.Get("batch"); text != "" {
			if batch, err = strconv.Atoi(text); err != nil {
				return nil, &operations.RejectedError{Code: operations.CodeInvalid, Reason: "batch must be an integer"}
			}
		}
		return t.Add(ctx, targets.Target{Name: q.Get("target"), Kind: q.Get("kind"), URL: s.URL, Format: q.Get("format"), Topic: q.Get("topic"),
			Exchange: q.Get("exchange"), Batch: batch, Core: core, Region: q.Get("region"), AllowHTTP: plain, ReplicateSSEC: ssec, CA: s.CA}, s.Credentials)
	})
	add.parseBody = parseTargetSecrets
	return map[string]call{
		"GET targets":      {handle: func(ctx context.Context, _ url.Values) (any, error) { return t.Status(ctx) }},
		"POST targets/add": add,
		"POST targets/remove": mutatingCall([]string{"target", "force"}, func(ctx context.Context, q url.Values) (any, error) {
			force, err := boolParam(q, "force")
			if err != nil {
				return nil, err
			}
			return map[string]string{"removed": q.Get("target")}, t.Remove(ctx, q.Get("target"), force)
		}),
		"POST targets/allow": mutatingCall([]string{"target", "account", "buckets"}, func(ctx context.Context, q url.Values) (any, error) {
			return t.Allow(ctx, q.Get("target"), q.Get("account"), bucketsParam(q))
		}),
		"POST targets/deny": mutatingCall([]string{"target", "account"}, func(ctx context.Context, q url.Values) (any, error) {
			return t.Deny(ctx, q.Get("target"), q.Get("account"))
		}),
		"POST targets/test": mutatingCall([]string{"target"}, func(ctx context.Context, q url.Values) (any, error) {
			return map[string]string{"tested": q.Get("target")}, t.SendTestEvent(ctx, q.Get("target"))
		}),
	}
}

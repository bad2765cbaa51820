package minioadmin

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/bucket/replication"
	"holdfast/exchange/targets"
	"holdfast/internal/plaintext"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// Stores manages the remote stores to which buckets are replicated. It is implemented by
// *targets.Targets.
type Stores interface {
	Connect(ctx context.Context, name string, r targets.Remote) (string, error)
	Release(ctx context.Context, name string) error
	Ping(ctx context.Context, name string) (time.Duration, error)
	Status(ctx context.Context) ([]targets.Status, error)
}

// remoteARNPrefix is the prefix of a remote bucket ARN, which has the form
// arn:minio:replication:REGION:TARGET:BUCKET. Holdfast leaves the region empty.
const remoteARNPrefix = "arn:minio:replication:"

// latency holds the response times of a store in nanoseconds.
type latency struct {
	Current int64 `json:"curr"`
	Average int64 `json:"avg"`
	Max     int64 `json:"max"`
}

// remoteTarget is a bucket in another store, in the format that mc uses.
type remoteTarget struct {
	Source      string             `json:"sourcebucket"`
	Endpoint    string             `json:"endpoint"` // HOST:PORT
	Secure      bool               `json:"secure"`
	Bucket      string             `json:"targetbucket"`
	Credentials *remoteCredentials `json:"credentials"` // empty in responses, but mc requires the field
	ARN         string             `json:"arn,omitempty"`
	Type        string             `json:"type"`
	API         string             `json:"api,omitempty"`
	Region      string             `json:"region,omitempty"`
	Path        string             `json:"path,omitempty"`
	Bandwidth   int64              `json:"bandwidthlimit,omitempty"`
	Synchronous bool               `json:"replicationSync"`
	NoProxy     bool               `json:"disableProxy"`
	InsecureTLS bool               `json:"insecureTLS,omitempty"`
	Online      bool               `json:"isOnline"`
	LastOnline  time.Time          `json:"lastOnline"`
	Latency     latency            `json:"latency"`
}

type remoteCredentials struct {
	AccessKey    string `json:"accessKey,omitempty"`
	SecretKey    string `json:"secretKey,omitempty"`
	SessionToken string `json:"sessionToken,omitempty"`
}

// rejectUnsupportedOptions returns an error if the request uses an mc option that Holdfast does not
// support. Default values are accepted, because mc always sends them.
func (t *remoteTarget) rejectUnsupportedOptions(r *request) error {
	update := r.Get("update") == "true"
	for _, o := range []struct {
		asked        bool
		option, hint string
	}{
		{t.Bandwidth > 0, "--bandwidth", "Replication has no bandwidth limit."},
		{t.Synchronous, "--sync", "Replication is always asynchronous, so that writes never wait for the other site."},
		{t.Path == "off", "--path off", "Remote stores are always addressed as https://HOST/BUCKET."},
		{t.InsecureTLS, "--insecure", `Certificates are always verified. Register the store with its CA first (see holdfast admin replication target add --help).`},
		{update && r.Get("proxy") == "true" && !t.NoProxy, "--proxy enable", "Reads of objects that are not yet replicated are not proxied to the other site."},
	} {
		if o.asked {
			return newAPIError(http.StatusNotImplemented, "NotImplemented", "%s is not supported. %s Retry the command without this option.", o.option, o.hint)
		}
	}
	return nil
}

// setRemote registers the store that holds a remote bucket. If the store is already registered,
// setRemote updates the store's address and credentials. It returns the ARN to use in replication
// rules.
func (s *Server) setRemote(ctx context.Context, r *request) (any, error) {
	var b remoteTarget
	if err := r.decode(&b); err != nil {
		return nil, err
	}
	if b.Type != "replication" || b.Endpoint == "" || b.Credentials == nil {
		return nil, newAPIError(http.StatusBadRequest, "InvalidRequest", "A remote target must have the type \"replication\", an endpoint and credentials.")
	}
	if err := b.rejectUnsupportedOptions(r); err != nil {
		return nil, err
	}
	source, name := r.Get("bucket"), ""
	i, err := s.cfg.Buckets.HeadBucket(ctx, source)
	if err != nil {
		return nil, err
	}
	if i.Versioning != metapb.Versioning_ENABLED {
		return nil, newAPIError(http.StatusBadRequest, "InvalidRequest", "Replication requires versioning on bucket %q. To enable it, run: mc version enable ALIAS/%s", source, plaintext.ShellWord(source, "BUCKET"))
	}
	if b.Bucket == source && b.Endpoint == r.host {
		return nil, newAPIError(http.StatusBadRequest, "InvalidRequest", "A bucket cannot be replicated to itself. --remote-bucket must be a different bucket or a bucket in another cluster.")
	}
	if r.Get("update") == "true" {
		if name = targetNameFromARN(b.ARN); name == "" {
			return nil, remoteNotFoundError(b.ARN)
		}
		if r.Get("creds") != "true" { // credentials and address are the only settings that Holdfast can update
			return b.ARN, nil
		}
	}
	address := "http://" + b.Endpoint
	if b.Secure {
		address = "https://" + b.Endpoint
	}
	name, err = s.cfg.Stores.Connect(ctx, name, targets.Remote{SourceBucket: source, URL: address, Region: b.Region, Bucket: b.Bucket,
		Credentials: targets.Credentials{User: b.Credentials.AccessKey, Password: b.Credentials.SecretKey}})
	if err != nil {
		return nil, err
	}
	return remoteARNPrefix + ":" + name + ":" + b.Bucket, nil
}

// targetNameFromARN returns the target name in a remote bucket ARN.
func targetNameFromARN(arn string) string {
	d := replication.Destination{Bucket: arn}
	return d.TargetName()
}

func remoteNotFoundError(arn string) error {
	return newAPIError(http.StatusNotFound, "XMinioAdminRemoteTargetNotFoundError", "The bucket has no replication rule for remote target %q. Run \"mc replicate ls\" to list the ARNs.", arn)
}

// removeRemote removes a remote store unless a replication rule references it. It never removes a
// store that the operator registered explicitly.
func (s *Server) removeRemote(ctx context.Context, r *request) (any, error) {
	return nil, s.cfg.Stores.Release(ctx, targetNameFromARN(r.Get("arn")))
}

// listRemotes lists the remote buckets referenced by a bucket's replication rules.
func (s *Server) listRemotes(ctx context.Context, r *request) (any, error) {
	all := []remoteTarget{}
	if t := r.Get("type"); t != "" && t != "replication" {
		return all, nil
	}
	to, err := s.listDestinations(ctx, r.Get("bucket"))
	if err != nil || len(to) == 0 {
		return all, err
	}
	known, err := s.cfg.Stores.Status(ctx)
	if err != nil {
		return nil, err
	}
	for i := range to {
		d := &to[i]
		one := remoteTarget{Source: r.Get("bucket"), Bucket: d.BucketName(), ARN: d.Bucket, Type: "replication", API: "s3v4", Path: "on", NoProxy: true, Credentials: &remoteCredentials{}}
		if at := slices.IndexFunc(known, func(t targets.Status) bool { return t.Name == d.store }); at >= 0 {
			scheme, host, _ := strings.Cut(known[at].URL, "://")
			one.Endpoint, one.Secure, one.Region = host, scheme == "https", known[at].Region
			// Use the age of the oldest pending version to estimate when the store was last online.
			one.LastOnline = s.cfg.Now().Add(-time.Duration(known[at].BacklogSeconds) * time.Second)
		}
		all = append(all, one)
	}
	s.pingStores(ctx, to, all)
	return all, nil
}

// pingStores pings the stores concurrently and records their status and latency in remotes.
func (s *Server) pingStores(ctx context.Context, dests []destination, remotes []remoteTarget) {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i := range dests {
		wg.Go(func() {
			took, err := s.cfg.Stores.Ping(ctx, dests[i].store)
			if err != nil {
				return
			}
			n := took.Nanoseconds()
			remotes[i].Online, remotes[i].LastOnline, remotes[i].Latency = true, s.cfg.Now(), latency{n, n, n}
		})
	}
	wg.Wait()
}

// pingTimeout is the time within which a store must respond to be reported as online.
const pingTimeout = 5 * time.Second

// destination is a remote bucket referenced by replication rules.
type destination struct {
	replication.Destination
	store              string // target name, set even if the ARN omits it
	replicatesExisting bool   // an enabled rule also replicates existing objects
}

// uniqueTargetNames returns the distinct target names of dests.
func uniqueTargetNames(dests []destination) (names []string) {
	for i := range dests {
		if !slices.Contains(names, dests[i].store) {
			names = append(names, dests[i].store)
		}
	}
	return names
}

// listDestinations returns the distinct destinations of a bucket's replication rules.
func (s *Server) listDestinations(ctx context.Context, bucket string) (dests []destination, err error) {
	b, err := s.cfg.Buckets.HeadBucket(ctx, bucket)
	if err != nil || len(b.Documents[object.DocumentReplication]) == 0 {
		return nil, err
	}
	config, err := replication.Parse(string(b.Documents[object.DocumentReplication]))
	if err != nil {
		return nil, err
	}
	for i := range config.Rules {
		r := &config.Rules[i]
		at := slices.IndexFunc(dests, func(other destination) bool { return other.Bucket == r.Destination.Bucket })
		if at < 0 {
			store := cmp.Or(r.Destination.TargetName(), string(b.Documents[object.DocumentReplicaStore]))
			at, dests = len(dests), append(dests, destination{Destination: r.Destination, store: store})
		}
		dests[at].replicatesExisting = dests[at].replicatesExisting || r.Enabled && r.ExistingObjects == replication.On
	}
	return dests, nil
}

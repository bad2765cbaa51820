package targets

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"holdfast/bucket/replication"
	"holdfast/exchange/client"
	"holdfast/exchange/replicator"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/object"
)

// Remote describes a destination bucket in another store and the credentials for it.
type Remote struct {
	SourceBucket string // local source bucket
	URL          string
	Region       string // empty selects the cluster's region
	Bucket       string // destination bucket
	Credentials
}

// Connect sets up a target for a remote bucket and returns the target's name. If name is not empty,
// Connect updates the target with that name. Otherwise it reuses a target with the same address and
// access key, or creates a new target. A new target is marked Implicit, so that Release can remove
// it later.
func (t *Targets) Connect(ctx context.Context, name string, remote Remote) (string, error) {
	if err := t.refresh(ctx, 0); err != nil {
		return "", err
	}
	remote.URL = normalizeAddress(remote.URL)
	target, unchanged, err := t.findOrPrepareTarget(name, &remote)
	if err != nil {
		return "", err
	}
	if name != "" && normalizeAddress(target.URL) != remote.URL {
		others, err := t.BucketsUsing(ctx, name)
		if err != nil {
			return "", err
		}
		if others = slices.DeleteFunc(others, func(b string) bool { return b == remote.SourceBucket }); len(others) > 0 {
			return "", invalidArgument("The address of the target %q cannot be changed because the bucket %s also uses it. Add a rule for the new address with \"mc replicate add\", and remove the old rule.", name, others[0])
		}
	}
	target.Kind, target.URL, target.Region = S3, remote.URL, cmp.Or(remote.Region, target.Region)
	given := remote.User
	if err := t.probeAndRegister(ctx, &target, &remote); err != nil {
		return "", err
	}
	if name == "" && remote.User != given {
		if target, unchanged, err = t.findOrPrepareTarget("", &remote); err != nil {
			return "", err
		}
		target.Kind, target.URL, target.Region = S3, remote.URL, cmp.Or(remote.Region, target.Region)
	}
	if !unchanged {
		if _, err = t.Add(ctx, target, remote.Credentials); err != nil {
			return "", err
		}
	}
	return target.Name, t.grantBucketOwner(ctx, target.Name, &remote)
}

// grantBucketOwner allows the owner of the source bucket to replicate to the remote bucket. This is
// safe because the request comes from an operator.
func (t *Targets) grantBucketOwner(ctx context.Context, name string, remote *Remote) error {
	b, err := t.cfg.Buckets.HeadBucket(ctx, remote.SourceBucket)
	if err != nil {
		return err
	}
	a, _ := t.cfg.Accounts.Account(b.Owner)
	if err := t.Permit(ctx, name, a.ID, remote.Bucket); !kind.Is(err, kind.AccessDenied) {
		return err
	}
	_, err = t.Allow(ctx, name, a.ID, []string{remote.Bucket})
	return err
}

// findOrPrepareTarget returns the existing target for a remote bucket, or prepares a new one. It
// also reports whether the stored target is already up to date.
func (t *Targets) findOrPrepareTarget(name string, remote *Remote) (target Target, upToDate bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if name != "" {
		if e := t.entries[name]; e != nil && e.Kind == S3 {
			return e.Target, false, nil
		}
		return target, false, notFound(name)
	}
	target.Implicit = true
	for _, e := range t.entries {
		if e.Kind != S3 || normalizeAddress(e.URL) != remote.URL {
			continue
		}
		target.CA = e.CA // the store's CA also applies to other access keys
		c, err := t.decryptCredentials(e)
		if err == nil && c.User == remote.User {
			return e.Target, c.Password == remote.Password && (remote.Region == "" || remote.Region == e.Region), nil
		}
	}
	target.Name = t.uniqueName(remote.URL)
	return target, false, nil
}

// uniqueName derives an unused target name from an address. t.mu must be held.
func (t *Targets) uniqueName(address string) string {
	_, host, _ := strings.Cut(address, "://")
	host = strings.Trim(strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
			return r
		}
		return '-'
	}, host), "-")
	host = host[:min(len(host), 70)]
	name := host
	for n := 2; t.entries[name] != nil; n++ {
		name = fmt.Sprintf("%s-%d", host, n)
	}
	return name
}

// normalizeAddress returns the scheme and lower-case host of an address, without the default port.
func normalizeAddress(address string) string {
	u, err := url.Parse(strings.TrimSpace(address))
	if err != nil || u.Host == "" {
		return address
	}
	if port := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]; port != "" {
		u.Host = strings.TrimSuffix(u.Host, port)
	}
	return u.Scheme + "://" + strings.ToLower(u.Host)
}

// probeAndRegister checks that the remote bucket can receive replicas. If the store is a Holdfast
// cluster, probeAndRegister also registers this cluster as a replication source and stores the
// resulting credentials in remote.
func (t *Targets) probeAndRegister(ctx context.Context, target *Target, remote *Remote) error {
	if remote.User == "" || remote.Password == "" {
		return invalidArgument("The remote bucket requires an access key and a secret key.")
	}
	if err := t.requireTLS(*target); err != nil {
		return err
	}
	to, err := client.New(target.URL, target.CA, cmp.Or(target.Region, t.cfg.Region), sigv4.Credentials{AccessKey: remote.User, SecretKey: remote.Password}, 1)
	if err != nil {
		return invalidArgument("%v", err)
	}
	defer to.Close()
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	if err := replicator.Probe(ctx, to, remote.Bucket); err != nil {
		return err
	}
	source, err := replicator.RegisterSource(ctx, to, t.firstAccountID, remote.Bucket, t.lookupSecretKey)
	if source != nil {
		remote.User, remote.Password = source.AccessKey, source.SecretKey
	}
	return err
}

// lookupSecretKey returns the secret key for accessKey, or "" if no S3 target uses that access key.
// It searches all S3 targets because a store may have several addresses.
func (t *Targets) lookupSecretKey(accessKey string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.entries {
		if e.Kind != S3 {
			continue
		}
		if c, err := t.decryptCredentials(e); err == nil && c.User == accessKey {
			return c.Password
		}
	}
	return ""
}

// Ping measures how long a store takes to respond. An error response also counts as a response,
// unless it indicates that the store is unavailable.
func (t *Targets) Ping(ctx context.Context, name string) (time.Duration, error) {
	_, s, err := t.lookup(ctx, name)
	if err != nil {
		return 0, err
	}
	began := t.cfg.Now()
	err = s.send(ctx, &message{})
	if refused := new(client.Error); errors.As(err, &refused) && !errors.Is(err, client.ErrUnavailable) {
		err = nil
	}
	return t.cfg.Now().Sub(began), err
}

// BucketsUsing returns the buckets whose replication rules refer to the named target.
func (t *Targets) BucketsUsing(ctx context.Context, name string) (buckets []string, err error) {
	err = t.forEachBucket(ctx, func(b *object.BucketInfo) {
		if referencesTarget(b, name) {
			buckets = append(buckets, b.Name)
		}
	})
	return buckets, err
}

// forEachBucket calls fn with the full configuration of every bucket.
func (t *Targets) forEachBucket(ctx context.Context, fn func(*object.BucketInfo)) error {
	for after := ""; ; {
		page, more, err := t.cfg.Buckets.ListBuckets(ctx, "", after, bucketPageSize)
		if err != nil {
			return err
		}
		for i := range page {
			after = page[i].Name
			b, err := t.cfg.Buckets.HeadBucket(ctx, after)
			if kind.Is(err, kind.NoSuchBucket) {
				continue
			}
			if err != nil {
				return err
			}
			fn(&b)
		}
		if !more || len(page) == 0 {
			return nil
		}
	}
}

// bucketPageSize is the number of buckets requested per listing page.
const bucketPageSize = 1000

// referencesTarget reports whether a bucket has a replication rule for the target, enabled or not.
func referencesTarget(bucket *object.BucketInfo, targetName string) bool {
	doc := bucket.Documents[object.DocumentReplication]
	if len(doc) == 0 {
		return false
	}
	config, err := replication.Parse(string(doc))
	if err != nil {
		return true // assume that unparsable rules refer to the target
	}
	return slices.ContainsFunc(config.Rules, func(r replication.Rule) bool {
		return cmp.Or(r.Destination.TargetName(), string(bucket.Documents[object.DocumentReplicaStore])) == targetName
	})
}

// Release removes a target that Connect created, unless a rule still refers to it.
func (t *Targets) Release(ctx context.Context, name string) error {
	if err := t.refresh(ctx, 0); err != nil {
		return err
	}
	t.mu.Lock()
	e := t.entries[name]
	t.mu.Unlock()
	if e == nil || !e.Implicit {
		return nil
	}
	if used, err := t.BucketsUsing(ctx, name); err != nil || len(used) > 0 {
		return err
	}
	return t.Remove(ctx, name, true)
}

// decryptCredentials returns the credentials of a target.
func (t *Targets) decryptCredentials(e *entry) (c Credentials, err error) {
	if len(e.Sealed) == 0 {
		return c, nil
	}
	text, err := t.box.Open(e.Sealed, e.Name)
	if err == nil {
		err = json.Unmarshal(text, &c)
	}
	if err != nil {
		return Credentials{}, kind.New(kind.Corrupt, "targets: cannot decrypt the credentials of %q: add the target again", e.Name)
	}
	return c, nil
}

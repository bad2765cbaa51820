package admin

import (
	"context"

	"holdfast/api/auditing"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
)

// SourceList is the response to GET replication/sources.
type SourceList struct {
	Sources []*access.Source `json:"sources"`
	// Refused lists the clusters that had a replication request rejected in the last hour because
	// the request was signed with an ordinary user's key.
	Refused []access.RejectedSource `json:"refused"`
}

// AddedSource is the response to replication/sources/add. SecretKey is set only if the source is
// new.
type AddedSource struct {
	*access.Source
	SecretKey string `json:"secret_key,omitempty"`
}

// SourceGrant is the request of AddSource.
type SourceGrant struct {
	Source    string   `query:"source"`
	Buckets   []string `query:"buckets"`
	LiftLocks bool     `query:"lift_locks"`
}

func sourceRoutes() []*route { return []*route{ListSources.route, AddSource.route, RemoveSource.route} }

// ListSources returns the clusters that may replicate to this cluster.
var ListSources = declare("GET replication/sources", policy.AdminReplicationInfo, func(ctx context.Context, c *call, _ None) (SourceList, error) {
	list, err := c.cfg.Sources.Sources(ctx)
	if err != nil {
		return SourceList{}, err
	}
	refused, err := c.cfg.Sources.RejectedSources(ctx)
	return SourceList{list, refused}, err
})

// AddSource allows a cluster to replicate to buckets, and returns the secret key of a new source.
var AddSource = declare("POST replication/sources/add", policy.AdminSetReplicationSource,
	func(ctx context.Context, c *call, r SourceGrant) (AddedSource, error) {
		owners := map[string]string{}
		for _, name := range r.Buckets {
			b, err := c.cfg.Buckets.HeadBucket(ctx, name)
			if kind.Is(err, kind.NoSuchBucket) {
				err = kind.New(kind.NoSuchBucket, "Bucket %q does not exist. Create it with versioning enabled first.", name)
			}
			if err != nil {
				return AddedSource{}, err
			}
			owners[name] = b.Owner
		}
		if len(owners) == 0 {
			return AddedSource{}, kind.New(kind.InvalidArgument, "Specify at least one bucket that the source may replicate to.")
		}
		one, key, err := c.cfg.Sources.AddSource(ctx, r.Source, owners, r.LiftLocks)
		auditing.EntryFromContext(ctx).NewAccessKey = createdKeyID(key, err)
		return AddedSource{one, key.SecretKey}, err
	}, returnsSecret)

// RemoveSource deletes a source and its credentials.
var RemoveSource = declare("POST replication/sources/remove", policy.AdminSetReplicationSource,
	func(ctx context.Context, c *call, r SourceRef) (map[string]string, error) {
		return map[string]string{"removed": r.Source}, c.cfg.Sources.RemoveSource(ctx, r.Source)
	})

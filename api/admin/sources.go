package admin

import (
	"context"
	"net/url"

	"holdfast/api/auditing"
	"holdfast/identity/access"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/object"
)

// Sources manages the clusters that may replicate to local buckets. It is implemented by
// *access.Store.
type Sources interface {
	Sources(ctx context.Context) ([]*access.Source, error)
	RejectedSources(ctx context.Context) ([]access.RejectedSource, error)
	AddSource(ctx context.Context, name string, owners map[string]string, liftLocks bool) (*access.Source, sigv4.Credentials, error)
	RemoveSource(ctx context.Context, name string) error
}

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

func sourceCalls(sources Sources, headBucket func(ctx context.Context, bucket string) (object.BucketInfo, error)) map[string]call {
	add := mutatingCall([]string{"source", "buckets", "lift_locks"}, func(ctx context.Context, q url.Values) (any, error) {
		lift, err := boolParam(q, "lift_locks")
		if err != nil {
			return nil, err
		}
		owners := map[string]string{}
		for _, name := range bucketsParam(q) {
			b, err := headBucket(ctx, name)
			if kind.Is(err, kind.NoSuchBucket) {
				return nil, kind.New(kind.NoSuchBucket, "Bucket %q does not exist. Create it with versioning enabled first.", name)
			}
			if err != nil {
				return nil, err
			}
			owners[name] = b.Owner
		}
		if len(owners) == 0 {
			return nil, kind.New(kind.InvalidArgument, "Specify at least one bucket that the source may replicate to.")
		}
		one, key, err := sources.AddSource(ctx, q.Get("source"), owners, lift)
		auditing.EntryFromContext(ctx).NewAccessKey = createdKeyID(key, err)
		return AddedSource{one, key.SecretKey}, err
	})
	add.returnsSecret = true
	return map[string]call{
		"GET replication/sources": {handle: func(ctx context.Context, _ url.Values) (any, error) {
			list, err := sources.Sources(ctx)
			if err != nil {
				return nil, err
			}
			refused, err := sources.RejectedSources(ctx)
			return SourceList{list, refused}, err
		}},
		"POST replication/sources/add": add,
		"POST replication/sources/remove": mutatingCall([]string{"source"}, func(ctx context.Context, q url.Values) (any, error) {
			return map[string]string{"removed": q.Get("source")}, sources.RemoveSource(ctx, q.Get("source"))
		}),
	}
}

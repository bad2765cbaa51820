package importer

import (
	"context"
	"crypto/subtle"
	"net/http"
	"slices"
	"strings"

	"holdfast/exchange/client"
	"holdfast/identity/access"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/internal/plaintext"
	"holdfast/meta/documents"
	"holdfast/object"
)

// backend reads the contents of a source.
type backend interface {
	listBuckets(ctx context.Context) (bucketList, error)
	detectCluster(ctx context.Context) (*clusterInfo, error)
	exportMinIOUsers(ctx context.Context) (*minioExport, error)
	GetSetting(ctx context.Context, bucket, name string) ([]byte, http.Header, error)
	fetchQuota(ctx context.Context, bucket string) (int64, error)
	walkKeys(ctx context.Context, bucket, startAfter string, fn func(keyHistory) error) error
	listKeyVersions(ctx context.Context, bucket, key string) ([]version, error)
	buildStub(ctx context.Context, bucket string, v *version, objectLock bool) (*object.Adoption, error)
	openVersion(ctx context.Context, bucket string, v *version) (a *object.Adoption, closeBody func(), err error)
	Close()
}

// remote is a connection to an import source.
type remote struct {
	backend
	s3           *s3Source    // the backend if the source is a running store, otherwise nil
	drives       *driveSource // the backend if the source is MinIO's drives, otherwise nil
	space        *spaceBudget // set for a takeover, whose source shares the drives
	name         string
	address      string         // URL in lower case, without a trailing slash
	localAccount access.Account // first account of this cluster
	owner        string         // canonical ID of the local bucket owner; empty disables the ownership check
	ownerClient  *client.Client // local S3 API, authenticated as the owner
}

// s3Source reads a running store through its S3 API.
type s3Source struct {
	*client.Client
	name    string
	cluster *clusterInfo // nil until detectCluster is called
}

func (i *Importer) newRemote(ctx context.Context, s *Source, secretKey string) (*remote, error) {
	if s.InPlace || len(s.Drives) > 0 {
		volume, err := i.openVolume(ctx, s, secretKey)
		if err != nil {
			return nil, kind.Wrap(kind.Unavailable, err, "cannot read MinIO's drives")
		}
		r := newDriveRemote(s.Name, volume)
		if s.InPlace {
			r.space = &i.space
		}
		return r, nil
	}
	c, err := client.New(s.URL, s.CA, s.Region, sigv4.Credentials{AccessKey: s.AccessKey, SecretKey: secretKey}, maxParallel)
	store := &s3Source{Client: c, name: s.Name}
	return &remote{backend: store, s3: store, name: s.Name, address: strings.ToLower(strings.TrimRight(s.URL, "/"))}, err
}

// loadSource returns the named source and its decrypted secret key.
func (i *Importer) loadSource(ctx context.Context, name string) (*Source, string, error) {
	all, err := documents.Read[Source](ctx, i.cfg.Metadata, sourceCollection)
	if err != nil {
		return nil, "", err
	}
	if n := slices.IndexFunc(all, func(s Source) bool { return s.Name == name }); n >= 0 {
		key, err := i.box.Open(all[n].Sealed, name)
		return &all[n], string(key), err
	}
	return nil, "", kind.New(kind.NotFound, "Source %q does not exist. Add it with: holdfast admin import source add %s", name, plaintext.ShellWord(name, "NAME"))
}

func (i *Importer) connect(ctx context.Context, name string) (*remote, error) {
	s, key, err := i.loadSource(ctx, name)
	if err != nil {
		return nil, err
	}
	r, err := i.newRemote(ctx, s, key)
	if err != nil {
		return nil, err
	}
	r.ownerClient = i.local
	if i.cfg.Users == nil {
		return r, nil
	}
	r.localAccount = i.cfg.Users.FirstAccount()
	r.owner = r.localAccount.Canonical
	if r.drives != nil {
		return r, nil
	}
	return r, i.selectOwner(ctx, r, s, key)
}

// selectOwner chooses the local account that will own the imported buckets. It prefers an account
// whose root credentials match the source's credentials, and falls back to the cluster's first
// account.
func (i *Importer) selectOwner(ctx context.Context, r *remote, s *Source, secretKey string) error {
	c, ok, err := i.cfg.Users.Lookup(ctx, s.AccessKey)
	if err != nil || !ok || subtle.ConstantTimeCompare([]byte(c.SecretKey), []byte(secretKey)) != 1 {
		return err
	}
	identity, known := c.Who.(*access.Identity)
	if !known || !identity.IsRoot() || identity.Account.ID == i.cfg.Users.FirstAccount().ID {
		return nil
	}
	r.owner = identity.Account.Canonical
	r.ownerClient = client.NewLocal(i.cfg.S3, sigv4.Credentials{AccessKey: s.AccessKey, SecretKey: secretKey}, i.cfg.Region)
	return nil
}

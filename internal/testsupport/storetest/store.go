// Package storetest provides a complete in-memory S3 store. It is used to test packages that call
// the S3 API.
package storetest

import (
	"crypto/rand"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"holdfast/api/s3"
	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/identity/access"
	"holdfast/identity/ldap"
	"holdfast/identity/sigv4"
	"holdfast/internal/id"
	"holdfast/internal/secret"
	"holdfast/internal/testsupport/metatest"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/node"
	"holdfast/node/client"
	"holdfast/object"
	"holdfast/seal"
	"holdfast/seal/kms"
)

// Root credentials.
const (
	User = "rooter"
	Key  = "the-password-of-root"
)

// Store is an in-memory S3 store together with a client for it.
type Store struct {
	*minio.Client
	Core    minio.Core
	HTTP    *httptest.Server // serves TLS
	Engine  *object.Engine
	API     *s3.Server
	Meta    *metatest.Groups
	Secret  secret.Cluster // the cluster secret
	Access  *access.Store
	Keys    *kms.Builtin                     // SSE-KMS master keys
	Handler atomic.Pointer[http.HandlerFunc] // if set, handles requests instead of API
}

// New returns a Store. The options are applied to the configuration of the S3 API before the API is
// created.
func New(t *testing.T, options ...func(*s3.Config)) *Store {
	t.Helper()
	return NewWithDirectory(t, nil, options...)
}

// NewWithDirectory is like New, but also lets the users of an LDAP directory sign in.
func NewWithDirectory(t *testing.T, directory *ldap.Directory, options ...func(*s3.Config)) *Store {
	t.Helper()
	s := &Store{Meta: metatest.New(4)}
	var drives []node.Drive
	placer := fixedPlacer{}
	for i := range 3 {
		d := nodetest.NewDrive(id.Drive{byte(i + 1)})
		drives, placer = append(drives, d), append(placer, id.Drive{byte(i + 1)})
	}
	shards, err := fanout.New(fanout.Config{Drives: client.NewDrives(drives...)})
	must(t, err)
	s.Secret, err = secret.Generate(rand.Reader) // each store acts as a separate cluster
	must(t, err)
	keys, err := kms.NewBuiltin(kms.Config{Secret: s.Secret, Store: object.KeyStore{Metadata: s.Meta}, Rand: rand.Reader, Now: time.Now})
	must(t, err)
	t.Cleanup(keys.Close)
	s.Keys = keys
	bindingKey, err := seal.NewBindingKey(s.Secret)
	must(t, err)
	s.Engine, err = object.New(object.Config{Metadata: s.Meta, BindingKey: bindingKey, Shards: shards, Placer: placer, Scheme: erasure.Scheme{K: 2, M: 1}, Keys: &kms.Envelopes{S3: keys, KMS: keys, Rand: rand.Reader}})
	must(t, err)
	root, err := secret.NewRoot(User, Key)
	must(t, err)
	s.Access, err = access.New(access.Config{Metadata: s.Meta, Secret: s.Secret, Root: root, Directory: directory})
	must(t, err)
	config := s3.Config{Engine: s.Engine, Credentials: s.Access.Lookup, Directory: s.Access, Sources: s.Access}
	for _, f := range options {
		f(&config)
	}
	s.API, err = s3.New(config)
	must(t, err)
	s.HTTP = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if h := s.Handler.Load(); h != nil {
			(*h)(w, r)
			return
		}
		s.API.ServeHTTP(w, r)
	}))
	t.Cleanup(s.HTTP.Close)
	s.HTTP.Client().Transport.(*http.Transport).DisableCompression = true
	s.Client, err = minio.New(s.HTTP.Listener.Addr().String(), &minio.Options{Creds: credentials.NewStaticV4(User, Key, ""), Secure: true, Transport: s.HTTP.Client().Transport, MaxRetries: 1, TrailingHeaders: true})
	must(t, err)
	s.Core = minio.Core{Client: s.Client}
	return s
}

// AddReplicationSource allows another cluster to replicate to the given buckets. It returns the
// source's credentials. The secret key is empty if the source already existed.
func (s *Store) AddReplicationSource(t *testing.T, name string, liftLocks bool, buckets ...string) sigv4.Credentials {
	t.Helper()
	owners := map[string]string{}
	for _, b := range buckets {
		info, err := s.Engine.HeadBucket(t.Context(), b)
		must(t, err)
		owners[b] = info.Owner
	}
	_, creds, err := s.Access.AddSource(t.Context(), name, owners, liftLocks)
	must(t, err)
	return creds
}

// ServeSourceAdminCalls makes the store emulate the admin API endpoints that add and remove
// replication sources. These endpoints require TLS and the root user's access key.
func (s *Store) ServeSourceAdminCalls() {
	const calls = "/-/admin/v1/replication/sources/"
	answer := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		call, ok := strings.CutPrefix(r.URL.Path, calls)
		q := r.URL.Query()
		switch {
		case !ok:
			s.API.ServeHTTP(w, r)
		case !strings.Contains(r.Header.Get("Authorization"), "Credential="+User+"/"):
			w.WriteHeader(http.StatusForbidden)
		case call == "remove":
			_ = s.Access.RemoveSource(r.Context(), q.Get("source"))
			_, _ = io.WriteString(w, "{}")
		default:
			b, err := s.Engine.HeadBucket(r.Context(), q.Get("buckets"))
			if err != nil {
				w.WriteHeader(http.StatusNotFound)
				return
			}
			_, made, err := s.Access.AddSource(r.Context(), q.Get("source"), map[string]string{b.Name: b.Owner}, false)
			if err != nil {
				w.WriteHeader(http.StatusInternalServerError)
				return
			}
			_ = json.NewEncoder(w).Encode(map[string]string{"access_key": made.AccessKey, "secret_key": made.SecretKey})
		}
	})
	s.Handler.Store(&answer)
}

// fixedPlacer places shard i on drive i.
type fixedPlacer []id.Drive

func (f fixedPlacer) Place(_ id.Data, n int) (chosen, spares []id.Drive) { return f[:n], nil }
func (fixedPlacer) Full() bool                                           { return false }
func (fixedPlacer) IsRetiredOrLost(id.Drive) bool                        { return false }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

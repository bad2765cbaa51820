package receivers

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/identity/sigv4"
)

// Store emulates a third-party S3 store. It removes the Holdfast replication header from each
// request and forwards the request to a Holdfast server. A Store receives only the newest version
// of each key.
type Store struct {
	emulator
	backend    *minio.Core
	bucket     string
	ledger     *Ledger
	seen       map[string]int // highest change number observed per key
	outOfOrder []string
}

const (
	// StoreSubcommand is the subcommand that runs this program as a store emulator. If it is the
	// first argument, the main function must call RunStore.
	StoreSubcommand = "store-imitation"
	// StoreRegion is the region for which requests must be signed.
	StoreRegion = "us-east-1"
)

// NewStore returns a store emulator that has not been started. The emulator forwards requests to
// the Holdfast server at address, and verifies that server with the CA certificate in caFile.
func NewStore(dir, port, address, caFile, bucket string, backend *minio.Core, ledger *Ledger) (*Store, error) {
	i, err := newEmulator(dir, "127.0.0.1:"+port, StoreSubcommand, port, address, caFile)
	return &Store{emulator: i, backend: backend, bucket: bucket, ledger: ledger, seen: map[string]int{}}, err
}

// RunStore runs the store emulator until the process is killed. It signs forwarded requests with
// the given credentials.
func RunStore(args []string, creds sigv4.Credentials) error {
	pem, err := os.ReadFile(args[3])
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return errors.New("no certificate found in the CA file")
	}
	var way atomic.Int32
	proxy := &httputil.ReverseProxy{
		Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, MaxIdleConnsPerHost: 16, DisableCompression: true},
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "https", Host: args[2]})
			r.Out.Header.Del("X-Holdfast-Replica")
			r.Out.Header.Del("Authorization")
			sigv4.Sign(r.Out, creds, StoreRegion, "s3", time.Now(), r.Out.Header.Get("X-Amz-Content-Sha256"))
		},
	}
	return runEmulator(args[0], func() (func(Mode), error) {
		l, err := net.Listen("tcp", "127.0.0.1:"+args[1])
		if err != nil {
			return nil, err
		}
		s := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			status, code := injectedError(Mode(way.Load()), r)
			if status == 0 {
				proxy.ServeHTTP(w, r)
				return
			}
			w.WriteHeader(status)
			_, _ = io.WriteString(w, "<Error><Code>"+code+"</Code><Message>error injected by the test</Message></Error>")
		})}
		go func() { _ = s.Serve(l) }() // runs until the process is killed
		return func(w Mode) { way.Store(int32(w)) }, nil
	})
}

// injectedError returns the status and error code with which to fail a request. A status of 0 means
// that the request should be forwarded. In Rejecting mode, the error depends on the object key.
func injectedError(mode Mode, r *http.Request) (status int, code string) {
	_, key, _ := strings.Cut(strings.Trim(r.URL.Path, "/"), "/")
	switch {
	case !strings.Contains(r.Header.Get("Authorization"), "/"+StoreRegion+"/s3/"):
		return http.StatusBadRequest, "AuthorizationHeaderMalformed"
	case mode == Full && r.Method == http.MethodPut:
		return http.StatusInsufficientStorage, "StorageFull"
	case mode != Rejecting || key == "" && r.URL.Path != "/":
		return 0, ""
	case strings.HasSuffix(key, "0"):
		return http.StatusForbidden, "AccessDenied"
	case strings.HasSuffix(key, "1") && r.Method == http.MethodPut:
		return http.StatusNotImplemented, "NotImplemented"
	}
	return http.StatusServiceUnavailable, "SlowDown"
}

// Missing implements Receiver. It queries the backend directly, so it also works while the emulator
// is down or hung.
func (s *Store) Missing(ctx context.Context, changesByKey map[string][]Change) (missing []Change, err error) {
	for key, changes := range changesByKey {
		last := changes[len(changes)-1]
		n, err := s.storedChangeNumber(ctx, key)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		if n > 0 && n < s.seen[key] {
			s.outOfOrder = append(s.outOfOrder, fmt.Sprintf("change %d of %s arrived after change %d", n, key, s.seen[key]))
		}
		s.seen[key] = max(n, s.seen[key])
		if n < last.Number && (n > 0 || last.Event != Deleted && !s.maybeDeletedAfter(last)) {
			missing = append(missing, last)
		}
	}
	return missing, nil
}

// maybeDeletedAfter reports whether the key may have been deleted after the given change.
func (s *Store) maybeDeletedAfter(change Change) bool {
	for _, c := range s.ledger.ChangesAfter(change) {
		if c.Event == Deleted {
			return true
		}
	}
	return false
}

// storedChangeNumber returns the sequence number of the change that produced the key's current
// object in the store. It returns 0 if the key does not exist.
func (s *Store) storedChangeNumber(ctx context.Context, key string) (int, error) {
	set, err := s.backend.GetObjectTagging(ctx, s.bucket, key, minio.GetObjectTaggingOptions{})
	if minio.ToErrorResponse(err).StatusCode == http.StatusNotFound {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(set.ToMap()[NumberTag])
}

// OutOfOrder returns descriptions of the changes that arrived out of order.
func (s *Store) OutOfOrder() []string { return s.outOfOrder }

package main

import (
	"crypto/tls"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// baselineCommand is the subcommand that runs the baseline server: `bench floor ADDRESS CERTS`.
const baselineCommand = "floor"

// baselineServer is a minimal server that handles the benchmark's requests. It uses net/http over
// TLS and keeps all objects in memory, with no signature checks, encryption at rest or disk I/O.
type baselineServer struct {
	mu      sync.RWMutex
	objects map[string][]byte // by path
	pages   map[string][]byte // cached listings by query; cleared on every write
}

// serveBaseline runs the baseline server until the process is killed.
func serveBaseline(address, certDir string) error {
	certificate, err := tls.LoadX509KeyPair(filepath.Join(certDir, "cert.pem"), filepath.Join(certDir, "key.pem"))
	if err != nil {
		return err
	}
	s := &http.Server{
		Addr: address, Handler: &baselineServer{objects: map[string][]byte{}, pages: map[string][]byte{}}, ReadHeaderTimeout: time.Minute,
		TLSConfig: &tls.Config{Certificates: []tls.Certificate{certificate}, MinVersion: tls.VersionTLS12}, TLSNextProto: map[string]func(*http.Server, *tls.Conn, http.Handler){},
	}
	return s.ListenAndServeTLS("", "")
}

// baselineCommandLine returns the shell command that starts this program as the baseline server.
func baselineCommandLine() (string, error) {
	self, err := os.Executable()
	return "exec '" + self + "' " + baselineCommand + " {address} {certs}", err
}

func (s *baselineServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	query := r.URL.RawQuery
	switch {
	case r.Method == http.MethodPut:
		body := make([]byte, max(0, r.ContentLength))
		if _, err := io.ReadFull(r.Body, body); err != nil && !errors.Is(err, io.EOF) {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		s.update(func() { s.objects[r.URL.Path] = body })
	case r.Method == http.MethodPost: // DeleteObjects
		var list struct{ Object []struct{ Key string } }
		if err := xml.NewDecoder(r.Body).Decode(&list); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		s.update(func() {
			for _, o := range list.Object {
				delete(s.objects, strings.TrimSuffix(r.URL.Path, "/")+"/"+o.Key)
			}
		})
	case r.Method == http.MethodDelete:
		w.WriteHeader(http.StatusNoContent)
	case strings.HasPrefix(query, "list-type") || strings.HasPrefix(query, "continuation-token"):
		_, _ = w.Write(s.listPage(r)) // The client may have disconnected.
	default:
		s.mu.RLock()
		body := s.objects[r.URL.Path]
		s.mu.RUnlock()
		w.Header()["Content-Length"] = []string{strconv.Itoa(len(body))}
		if r.Method == http.MethodGet {
			_, _ = w.Write(body)
		}
	}
}

func (s *baselineServer) update(fn func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fn()
	clear(s.pages)
}

// listPage returns the listing page for r, from the cache if possible.
func (s *baselineServer) listPage(r *http.Request) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if page := s.pages[r.URL.RawQuery]; page != nil {
		return page
	}
	q := r.URL.Query()
	bucket := strings.TrimSuffix(r.URL.Path, "/") + "/"
	var keys []string
	for path := range s.objects {
		if key, ok := strings.CutPrefix(path, bucket); ok && strings.HasPrefix(key, q.Get("prefix")) && key > q.Get("continuation-token") {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	more := len(keys) > 1000
	keys = keys[:min(len(keys), 1000)]
	var page strings.Builder
	fmt.Fprintf(&page, "<ListBucketResult><IsTruncated>%t</IsTruncated>", more)
	if more {
		fmt.Fprintf(&page, "<NextContinuationToken>%s</NextContinuationToken>", keys[len(keys)-1])
	}
	for _, key := range keys {
		fmt.Fprintf(&page, "<Contents><Key>%s</Key><LastModified>2026-01-01T00:00:00.000Z</LastModified><ETag>&quot;d41d8cd98f00b204e9800998ecf8427e&quot;</ETag><Size>4096</Size><StorageClass>STANDARD</StorageClass></Contents>", key)
	}
	page.WriteString("</ListBucketResult>")
	s.pages[r.URL.RawQuery] = []byte(page.String())
	return s.pages[r.URL.RawQuery]
}

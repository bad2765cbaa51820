package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"

	"github.com/minio/minio-go/v7"

	"holdfast/scripts/faults/receivers"
)

// replicaSite is a second Holdfast server to which the bucket is replicated.
type site struct {
	*receivers.Program
	srv, from *server
	there     map[string]int // per key, the number of leading changes known to be delivered
	was       receivers.Way
}

// siteName is the name of the replication target for the remote site.
const siteName = "away"

// startSite starts the remote site. A new cluster needs a few seconds before it accepts replicas.
func (t *relay) startSite(ctx context.Context) error {
	dir := filepath.Join(t.srv.dir, siteName)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	srv, err := newServer(ctx, dir, t.srv.binary)
	if err != nil {
		return err
	}
	t.away = &site{srv: srv, from: t.srv, there: map[string]int{}}
	t.away.Program = &receivers.Program{Kill: srv.kill, Start: func(ctx context.Context) (*os.Process, error) {
		err := srv.start(ctx)
		if srv.cmd == nil {
			return nil, err
		}
		return srv.cmd.Process, err
	}}
	if err := t.away.Program.Become(ctx, receivers.Works); err != nil {
		return err
	}
	if err := srv.meet(); err != nil {
		return err
	}
	return t.makeBucket(ctx, srv)
}

// registerTarget creates new replication credentials on the site and adds it as a target on the
// source server.
func (s *site) introduce(ctx context.Context) error {
	made, err := s.srv.admin(ctx, "replication", "source", "add", "home", "--buckets", toldBucket)
	if err != nil {
		return err
	}
	file := filepath.Join(s.srv.dir, "source.env")
	if err := os.WriteFile(file, made, 0o600); err != nil {
		return err
	}
	_, err = s.from.admin(ctx, "replication", "target", "add", siteName, "--url", "https://"+s.srv.address, "--target-credentials", file, "--target-ca", s.srv.ca())
	return err
}

// SetMode implements receivers.Receiver. It simulates a full site with a bucket quota, and a
// rejecting site by revoking the source's credentials.
func (s *site) Become(ctx context.Context, w receivers.Way) error {
	was := s.was
	s.was = w
	if err := s.Program.Become(ctx, w); err != nil || w.Silent() {
		return err
	}
	if was == receivers.Full || w == receivers.Full {
		bytes := 0
		if w == receivers.Full {
			bytes = 1
		}
		if _, err := s.call(ctx, "buckets/quota?name="+toldBucket+"&bytes="+strconv.Itoa(bytes)); err != nil {
			return err
		}
	}
	switch {
	case w == receivers.Refuses:
		_, err := s.call(ctx, "replication/sources/remove?source=home")
		return err
	case was == receivers.Refuses:
		return s.introduce(ctx)
	}
	return nil
}

func (s *site) call(ctx context.Context, path string) ([]byte, error) {
	c, err := s.srv.client()
	if err != nil {
		return nil, err
	}
	return call(ctx, c, root(), http.MethodPost, s.srv.address, path)
}

// Missing implements receivers.Receiver.
func (s *site) Missing(ctx context.Context, all map[string][]receivers.Change) (missing []receivers.Change, err error) {
	for key, changes := range all {
		first := true // no missing change has been found yet
		for i := s.there[key]; i < len(changes); i++ {
			there, err := s.has(ctx, &changes[i])
			if err != nil {
				return nil, fmt.Errorf("%s: %w", changes[i], err)
			}
			if !there {
				missing, first = append(missing, changes[i]), false
			} else if first {
				s.there[key] = i + 1
			}
		}
	}
	return missing, nil
}

// hasChange reports whether the site has received the change, or a later change to the same
// version.
func (s *site) has(ctx context.Context, c *receivers.Change) (bool, error) {
	core := s.srv.fronts.All()[0].Core()
	if c.Event == receivers.Tagged {
		set, err := core.GetObjectTagging(ctx, toldBucket, c.Key, minio.GetObjectTaggingOptions{VersionID: c.Version})
		if minio.ToErrorResponse(err).StatusCode == http.StatusNotFound {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		n, err := strconv.Atoi(set.ToMap()[receivers.NumberTag])
		return n >= c.Number, err
	}
	_, err := core.StatObject(ctx, toldBucket, c.Key, minio.StatObjectOptions{VersionID: c.Version})
	switch minio.ToErrorResponse(err).StatusCode {
	case http.StatusNotFound:
		return false, nil
	case http.StatusMethodNotAllowed: // a delete marker
		return true, nil
	}
	return err == nil, err
}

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
type replicaSite struct {
	*receivers.Program
	srv, from      *server
	deliveredCount map[string]int // per key, the index of the first change not known to be delivered
	prevMode       receivers.Mode
}

// siteName is the name of the replication target for the remote site.
const siteName = "away"

// startSite starts the remote site. A new cluster needs a few seconds before it accepts replicated
// objects.
func (t *deliveryTest) startSite(ctx context.Context) error {
	dir := filepath.Join(t.srv.dir, siteName)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	srv, err := newServer(ctx, dir, t.srv.binary)
	if err != nil {
		return err
	}
	t.remoteSite = &replicaSite{srv: srv, from: t.srv, deliveredCount: map[string]int{}}
	t.remoteSite.Program = &receivers.Program{Kill: srv.kill, Start: func(ctx context.Context) (*os.Process, error) {
		err := srv.start(ctx)
		if srv.cmd == nil {
			return nil, err
		}
		return srv.cmd.Process, err
	}}
	if err := t.remoteSite.Program.SetMode(ctx, receivers.Healthy); err != nil {
		return err
	}
	if err := srv.connect(); err != nil {
		return err
	}
	return t.createBucket(ctx, srv)
}

// registerTarget creates new replication credentials on the site, and then adds the site as a
// target on the source server.
func (s *replicaSite) registerTarget(ctx context.Context) error {
	made, err := s.srv.runAdmin(ctx, "replication", "source", "add", "home", "--buckets", sourceBucket)
	if err != nil {
		return err
	}
	file := filepath.Join(s.srv.dir, "source.env")
	if err := os.WriteFile(file, made, 0o600); err != nil {
		return err
	}
	_, err = s.from.runAdmin(ctx, "replication", "target", "add", siteName, "--url", "https://"+s.srv.address, "--target-credentials", file, "--target-ca", s.srv.caFile())
	return err
}

// SetMode implements receivers.Receiver. To simulate a full site, it sets a bucket quota. To
// simulate a site that rejects requests, it revokes the source's credentials.
func (s *replicaSite) SetMode(ctx context.Context, mode receivers.Mode) error {
	prev := s.prevMode
	s.prevMode = mode
	if err := s.Program.SetMode(ctx, mode); err != nil || mode.IsUnreachable() {
		return err
	}
	if prev == receivers.Full || mode == receivers.Full {
		bytes := 0
		if mode == receivers.Full {
			bytes = 1
		}
		if _, err := s.postAdmin(ctx, "buckets/quota?name="+sourceBucket+"&bytes="+strconv.Itoa(bytes)); err != nil {
			return err
		}
	}
	switch {
	case mode == receivers.Rejecting:
		_, err := s.postAdmin(ctx, "replication/sources/remove?source=home")
		return err
	case prev == receivers.Rejecting:
		return s.registerTarget(ctx)
	}
	return nil
}

func (s *replicaSite) postAdmin(ctx context.Context, path string) ([]byte, error) {
	c, err := s.srv.client()
	if err != nil {
		return nil, err
	}
	return callAdminAPI(ctx, c, rootCredentials(), http.MethodPost, s.srv.address, path)
}

// Missing implements receivers.Receiver.
func (s *replicaSite) Missing(ctx context.Context, changesByKey map[string][]receivers.Change) (missing []receivers.Change, err error) {
	for key, changes := range changesByKey {
		first := true // no missing change has been found yet
		for i := s.deliveredCount[key]; i < len(changes); i++ {
			there, err := s.hasChange(ctx, &changes[i])
			if err != nil {
				return nil, fmt.Errorf("%s: %w", changes[i], err)
			}
			if !there {
				missing, first = append(missing, changes[i]), false
			} else if first {
				s.deliveredCount[key] = i + 1
			}
		}
	}
	return missing, nil
}

// hasChange reports whether the site has received the change, or a later change to the same
// version.
func (s *replicaSite) hasChange(ctx context.Context, change *receivers.Change) (bool, error) {
	core := s.srv.fronts.All()[0].Core()
	if change.Event == receivers.Tagged {
		set, err := core.GetObjectTagging(ctx, sourceBucket, change.Key, minio.GetObjectTaggingOptions{VersionID: change.Version})
		if minio.ToErrorResponse(err).StatusCode == http.StatusNotFound {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		n, err := strconv.Atoi(set.ToMap()[receivers.NumberTag])
		return n >= change.Number, err
	}
	_, err := core.StatObject(ctx, sourceBucket, change.Key, minio.StatObjectOptions{VersionID: change.Version})
	switch minio.ToErrorResponse(err).StatusCode {
	case http.StatusNotFound:
		return false, nil
	case http.StatusMethodNotAllowed: // a delete marker
		return true, nil
	}
	return err == nil, err
}

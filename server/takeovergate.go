package server

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"holdfast/exchange/miniodisk"
	"holdfast/internal/wait"
)

const (
	gateLogInterval = 3 * time.Second
	// gateCheckTimeout limits one check of the takeover, so that a hung drive is reported.
	gateCheckTimeout = 30 * time.Second
)

// gate rejects clients while MinIO's objects and users are incomplete, because a 403 or 404 would be
// wrong. The zero value is open.
type gate struct{ reason atomic.Pointer[string] }

func (g *gate) close(reason string) { g.reason.Store(&reason) }
func (g *gate) open()               { g.reason.Store(nil) }
func (g *gate) isClosed() bool      { return g.reason.Load() != nil }

// reasons returns nil if the gate is open.
func (g *gate) reasons() []string {
	if reason := g.reason.Load(); reason != nil {
		return []string{*reason}
	}
	return nil
}

// whenOpen returns a function that runs loop once the gate is open.
func (g *gate) whenOpen(loop func(context.Context)) func(context.Context) {
	return func(ctx context.Context) {
		for g.isClosed() {
			if wait.Sleep(ctx, startupRetryInterval) != nil {
				return
			}
		}
		loop(ctx)
	}
}

// awaitTakeover waits until this node may serve, applies the bootstrap entries, and opens the gate.
func (s *server) awaitTakeover(ctx context.Context) error {
	if !s.takeover.enabled {
		return nil
	}
	for lastLogged := (time.Time{}); ; {
		reason, err := s.checkTakeover(ctx)
		if err != nil {
			return err
		} else if reason == nil {
			break
		}
		s.frontend.gate.close(reason.Error())
		if time.Since(lastLogged) >= gateLogInterval && ctx.Err() == nil {
			lastLogged = time.Now()
			s.cfg.Logger.Info("taking over from MinIO; not ready yet", "reason", reason)
		}
		if err := wait.Sleep(ctx, startupRetryInterval); err != nil {
			return err
		}
	}
	if a := s.bootstrap.Load(); a != nil {
		applyAtStartup(ctx, a)
	}
	s.frontend.gate.open()
	return nil
}

// checkTakeover returns the reason why the gate must stay closed, or an error that stops the server.
func (s *server) checkTakeover(ctx context.Context) (reason, err error) {
	ctx, cancel := context.WithTimeout(ctx, gateCheckTimeout)
	defer cancel()
	t := &s.takeover
	if onVolume := s.cfg.MinIO.OnVolume; onVolume != nil && !t.configured.Load() {
		volume, err := s.openMinIOVolume(ctx)
		if err == nil {
			if err = onVolume(ctx, volume); err != nil && !errors.Is(err, miniodisk.ErrUnavailable) && ctx.Err() == nil {
				return nil, err
			}
		}
		if err != nil { // the defaults could allow more than the stored settings
			return fmt.Errorf("cannot read MinIO's stored settings: %w; if its drives are gone, set variables instead, and add --ignore-minio-settings all", err), nil
		}
	}
	t.configured.Store(true)
	return t.imports.CheckTakeover(ctx), nil
}

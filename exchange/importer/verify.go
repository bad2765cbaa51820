package importer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"holdfast/object"
)

// timeTolerance is the allowed difference between modification times. Some stores list times in
// whole seconds, and versions within the same second get distinct times locally.
const sameTime = time.Second

// verifyKey compares the versions of a key that exist on both sides. Tags and locks can change at
// the source without creating a version, so until the switch it also updates them locally.
func (c *copier) compare(ctx context.Context, h history, held []object.VersionEntry, out *copied) error {
	last := -1
	for i := range h.versions {
		v := &h.versions[i]
		at := slices.IndexFunc(held, func(e object.VersionEntry) bool { return e.Identity == v.ID })
		switch {
		case at < 0 && c.closed:
			out.missing++
			continue
		case at < 0:
			continue
		case at < last:
			return fmt.Errorf("version %s is at a different position in the local version history: %w", v.Name, errDiffers)
		case held[at].DeleteMarker != v.Marker, held[at].Modified.Sub(v.Modified).Abs() >= sameTime:
			return fmt.Errorf("version %s has a different modification time locally: %w", v.Name, errDiffers)
		}
		if last = at; v.Marker {
			continue
		}
		if err := c.compareVersion(ctx, v, &held[at], out); err != nil {
			return err
		}
	}
	return nil
}

func (c *copier) compareVersion(ctx context.Context, v *version, e *object.VersionEntry, out *copied) error {
	a, err := c.from.record(ctx, c.bucket, v, c.locks)
	if err != nil {
		return err
	}
	here, err := c.to.Stat(ctx, c.bucket, v.Key, e.VersionID)
	if err != nil {
		return err
	}
	// The metadata of an SSE-C object cannot be read without the client's key.
	same := a.Origin.Customer || maps.Equal(a.Headers, here.Headers) && maps.Equal(a.Metadata, here.Metadata)
	if !same || here.Size != v.Size || here.ETag != v.ETag {
		return fmt.Errorf("version %s has different metadata locally: %w", v.Name, errDiffers)
	}
	u := object.UpdateRequest{Bucket: c.bucket, Key: v.Key, VersionID: e.VersionID, BypassGovernance: true}
	if a.Tags != here.Tags {
		u.Tags = &a.Tags
	}
	if !sameRetention(a.Retention, here.Retention) {
		if u.Retention = a.Retention; u.Retention == nil {
			u.Retention = &object.Retention{}
		}
	}
	// clients can distinguish a released hold from one that was never set
	if a.LegalHold != here.LegalHold || a.HoldReleased && !here.HoldReleased {
		u.LegalHold = &a.LegalHold
	}
	switch {
	case u.Tags == nil && u.Retention == nil && u.LegalHold == nil:
		return nil
	case c.closed:
		return fmt.Errorf("version %s has different tags or locks locally: %w", v.Name, errDiffers)
	}
	out.settled++
	_, err = c.to.Update(ctx, u)
	return err
}

// errMismatch indicates that a version differs from the source. After the switch, a client may have
// changed it.
var errDiffers = errors.New("mismatch with the source")

func sameRetention(a, b *object.Retention) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Mode == b.Mode && a.Until.Unix() == b.Until.Unix()
}

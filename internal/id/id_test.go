package id

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestTextAndBytesRoundTrip(t *testing.T) {
	d, err := Random[Drive](rand.Reader)
	if err != nil || d.IsZero() {
		t.Fatal(d, err)
	}
	if back, err := Parse[Drive](d.String()); err != nil || back != d {
		t.Errorf("%s: %v, %v", d, back, err)
	}
	if back, err := FromBytes[Drive](d[:]); err != nil || back != d {
		t.Errorf("%s: %v, %v", d, back, err)
	}
	if len(d.String()) != 2*Size || strings.ToLower(d.String()) != d.String() || fmt.Sprint(d) != d.String() {
		t.Errorf("text %s", d)
	}
	var log bytes.Buffer
	slog.New(slog.NewTextHandler(&log, nil)).Info("m", "drive", d)
	if !strings.Contains(log.String(), "drive="+d.String()) {
		t.Errorf("in a log: %s", log.String())
	}
}

func TestInvalidIDsRejected(t *testing.T) {
	for _, text := range []string{"", "00", strings.Repeat("g", 2*Size), strings.Repeat("0", 2*Size+1), strings.Repeat("0", 2*Size-2)} {
		if v, err := Parse[Version](text); !errors.Is(err, ErrInvalid) || !v.IsZero() {
			t.Errorf("%q: %s, %v", text, v, err)
		}
	}
	for _, n := range []int{0, Size - 1, Size + 1} {
		if _, err := FromBytes[Bucket](make([]byte, n)); !errors.Is(err, ErrInvalid) {
			t.Errorf("%d bytes: %v", n, err)
		}
	}
}

func TestDataIDEmbedsGroup(t *testing.T) {
	a, err := NewData(0xC3D4, time.Unix(1, 0), rand.Reader)
	if err != nil || a.Group() != 0xC3D4 || !strings.HasPrefix(a.String(), "0000c3d4") {
		t.Fatal(a, err)
	}
	if g := a.WithGeneration(MaxGeneration); g.Group() != a.Group() || g.Generation() != MaxGeneration || g.Base() != a || a.Superseded(MaxGeneration) == a {
		t.Errorf("the last generation of %s is %s", a, g)
	}
	if b, _ := NewData(0xC3D4, time.Unix(1, 0), rand.Reader); a == b {
		t.Error("two generated IDs are equal")
	}
	if _, err := NewData(1, time.Unix(1, 0), bytes.NewReader(make([]byte, Size-1))); err == nil {
		t.Error("NewData accepted a short read from rand")
	}
}

func TestUploadsSortByTime(t *testing.T) {
	last := Upload{}
	for _, at := range []time.Time{time.UnixMicro(0), time.UnixMicro(255), time.UnixMicro(256), time.Date(2026, 12, 22, 0, 0, 0, 0, time.UTC), time.Date(2500, 1, 1, 0, 0, 0, 0, time.UTC)} {
		u, err := NewUpload(at, rand.Reader)
		if err != nil || bytes.Compare(u[:], last[:]) <= 0 {
			t.Errorf("%v: %s after %s, %v", at, u, last, err)
		}
		last = u
	}
	if u, err := NewUpload(time.Unix(-1, 0), rand.Reader); err != nil || !strings.HasPrefix(u.String(), "00000000000000") {
		t.Errorf("before 1970: %s, %v", u, err)
	}
}

func TestDataIDsOfAllGroupsSortByWriteTime(t *testing.T) {
	var last Data
	for n := range 1000 {
		d, err := NewData(uint32(16-n%16), time.UnixMilli(1_800_000_000_000+int64(n)*dataTickMs), rand.Reader)
		if err != nil || CompareWriteOrder(last, d) >= 0 {
			t.Fatalf("ID %d is %s after %s, error %v", n, d, last, err)
		}
		last = d
	}
}

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/stock"
)

var (
	errOutdated     = errors.New("an acknowledged write is missing")
	errWrongContent = errors.New("the content was never written")
)

// backupWrites holds the number and the time of the last write of each object.
type backupWrites [240]struct {
	generation   int
	acknowledged time.Time
}

// backupObjects writes SSE-C objects. The overwritten ones share their log segments with the others,
// which garbage collection must therefore move.
type backupObjects struct {
	core   *minio.Core
	key    encrypt.ServerSide
	writes backupWrites
}

func newBackupObjects(core *minio.Core, seed uint64) (*backupObjects, error) {
	key, err := encrypt.NewSSEC(load.CustomerKey(seed))
	return &backupObjects{core: core, key: key}, err
}

func backupKey(n int) string   { return fmt.Sprint("backup/", n) }
func isOverwritten(n int) bool { return n%3 != 0 }

// backupBody returns the content of an object, which is stored inline, in the shard log or in blob files.
func backupBody(n, generation int) []byte {
	size := []int{8000, 20_000}[n%2]
	if n%80 == 1 {
		size = 1_200_000
	}
	body := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(n), byte(generation), byte(generation >> 8)}).Read(body)
	return body
}

func (o *backupObjects) write(ctx context.Context, n int) error {
	o.writes[n].generation++
	body := backupBody(n, o.writes[n].generation)
	_, err := o.core.Client.PutObject(ctx, stock.Plain, backupKey(n), bytes.NewReader(body), int64(len(body)), minio.PutObjectOptions{ServerSideEncryption: o.key})
	o.writes[n].acknowledged = time.Now()
	return err
}

func (o *backupObjects) writeAll(ctx context.Context) (err error) {
	for n := 0; err == nil && n < len(o.writes); n++ {
		err = o.write(ctx, n)
	}
	return err
}

// overwriteDuring overwrites objects until do returns. No write may fail.
func (o *backupObjects) overwriteDuring(ctx context.Context, do func() error) (count int, err error) {
	done := make(chan error, 1)
	go func() { done <- do() }()
	for n, tick := 0, time.Tick(7*time.Millisecond); err == nil; n = (n + 1) % len(o.writes) {
		select {
		case err := <-done:
			return count, err
		case <-tick:
		}
		if isOverwritten(n) {
			count, err = count+1, o.write(ctx, n)
		}
	}
	return count, errors.Join(err, <-done)
}

// verify returns an error unless an object has the acknowledged generation or a later one.
func (o *backupObjects) verify(ctx context.Context, core *minio.Core, n, acknowledged int) error {
	r, _, _, err := core.GetObject(ctx, stock.Plain, backupKey(n), minio.GetObjectOptions{ServerSideEncryption: o.key})
	if minio.ToErrorResponse(err).Code == "NoSuchKey" {
		return errOutdated
	} else if err != nil {
		return err
	}
	defer r.Close()
	body, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	for generation := o.writes[n].generation; generation > 0; generation-- {
		if generation < acknowledged {
			err = errOutdated
		}
		if bytes.Equal(body, backupBody(n, generation)) {
			return err
		}
	}
	return errWrongContent
}

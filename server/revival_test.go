package server_test

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/api/admin"
	"holdfast/cluster/revive"
	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/object"
	"holdfast/server"
)

// Three of five drives are permanently lost, so the server has no quorum until the operator revives
// the metadata. Small objects survive because they are stored inline. A larger object with 3+2
// coding has too few shards left and must be listed as lost.
func TestReviveAfterLosingMostDrives(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	f := servertest.New(t, 5, erasure.Scheme{K: 3, M: 2})
	first := f.Start(t)
	if err := first.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	small, large := servertest.Payload(1000), servertest.Payload(200_000)
	for i := range 40 {
		first.Put(t, fmt.Sprint("small", i), small, nil)
	}
	first.Put(t, "large", large, nil)
	if err := first.Stop(); err != nil {
		t.Fatal(err)
	}
	second := f.Start(t)
	second.WaitFullRedundancy(t) // ensures that all replicas have the objects
	if err := second.Stop(); err != nil {
		t.Fatal(err)
	}
	for _, d := range f.Config.Data[2:] {
		if err := os.RemoveAll(d); err != nil {
			t.Fatal(err)
		}
	}

	at := make(chan string, 1)
	f.Config.LeaderWaitTimeout = time.Second
	f.Config.Sockets.Listen = func(address string) (net.Listener, error) {
		l, err := net.Listen("tcp", address)
		if err == nil {
			at <- l.Addr().String()
		}
		return l, err
	}
	p := f.StartAsync(t)
	early := servertest.Connect(t, server.Ready{Address: <-at, CA: filepath.Join(f.Config.CertsDir, "ca.pem")})
	ask := func(method, call string, answer any) (status int, text string) {
		status, text = early.SendRequest(t, servertest.Root, "s3", method, admin.Prefix+call, "")
		if status == http.StatusOK {
			if err := json.Unmarshal([]byte(text), answer); err != nil {
				t.Fatal(err)
			}
		}
		return status, text
	}
	var l revive.LossReport
	servertest.Eventually(t, "the server reports the lost groups", func() bool {
		status, _ := ask("GET", "metadata", &l)
		return status == http.StatusOK && len(l.Lost) == l.Groups
	})
	if l.Lost[0].Left != 2 || l.Lost[0].Replicas != 5 || len(l.Missing) != 3 {
		t.Errorf("lost: %+v", l)
	}
	if status, text := ask("POST", "metadata/revive?code=yes", nil); status != http.StatusBadRequest || !strings.Contains(text, "confirmation code does not match") {
		t.Errorf("without the code: %d %s", status, text)
	}
	if status, _ := early.SendRequest(t, servertest.Root, "s3", "GET", admin.Prefix+"status", ""); status != http.StatusServiceUnavailable {
		t.Errorf("another call has status %d", status)
	}
	var after revive.LossReport
	if status, text := ask("POST", "metadata/revive?code="+l.Code, &after); status != http.StatusOK || len(after.Lost) != 0 {
		t.Fatalf("%d %s", status, text)
	}
	r := p.WaitReady(t)
	for i := range 40 {
		r.CheckObject(t, fmt.Sprint("small", i), small, nil)
	}
	r.Put(t, "new", large, nil)
	r.CheckObject(t, "new", large, nil)
	var page admin.LostPage
	if status, text := ask("GET", "lost", &page); status != http.StatusOK || len(page.Versions) > 1 {
		t.Errorf("%d %s", status, text)
	}
	var lost []object.LostVersion
	for after := ""; ; after = "?after=" + page.After {
		page = admin.LostPage{}
		if status, text := ask("GET", "lost"+after, &page); status != http.StatusOK {
			t.Fatalf("%d %s", status, text)
		}
		if lost = append(lost, page.Versions...); page.After == "" {
			break
		}
	}
	if len(lost) != 1 || lost[0].Key != "large" || lost[0].Shards != 2 || lost[0].Needed != 3 {
		t.Errorf("lost: %+v", lost)
	}
}

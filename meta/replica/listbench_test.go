package replica_test

import (
	"context"
	"fmt"
	"testing"

	"holdfast/meta"
	"holdfast/proto/metapb"
)

// listBenchKeys is the number of objects in each key set of BenchmarkList.
const listBenchKeys = 100_000

// BenchmarkList lists pages from all groups: keys, common prefixes, and a single key that follows
// many deleted keys.
func BenchmarkList(b *testing.B) {
	c := openRealCluster(b, b.TempDir(), 1, 1, meta.DefaultGroups)
	defer c.close(b)
	apply := func(key string, cmd *metapb.Command) {
		if _, err := c.client.Apply(context.Background(), meta.GroupForKey(meta.DefaultGroups, benchBucket, key), cmd); err != nil {
			b.Fatal(err)
		}
	}
	ask := func(q *metapb.ListObjects) (entries int) {
		for g := range uint32(meta.DefaultGroups) {
			a, err := c.client.Query(context.Background(), g+1, &metapb.Query{Bucket: benchBucket[:], Op: &metapb.Query_ListObjects{ListObjects: q}})
			if err != nil {
				b.Fatal(err)
			}
			entries += len(a.Entries)
		}
		return entries
	}
	runConcurrently(listBenchKeys, 256, func(_, i int) {
		key := fmt.Sprintf("dir%04d/%06d", i%1000, i)
		apply(key, putObject(key, []byte("x")))
	})
	runConcurrently(listBenchKeys, 256, func(_, i int) {
		key := fmt.Sprintf("queue/%06d", i)
		apply(key, putObject(key, []byte("x")))
	})
	apply("queue/last", putObject("queue/last", []byte("x")))
	apply("zzz/last", putObject("zzz/last", []byte("x")))
	measure := func(name string, q *metapb.ListObjects, want int) {
		b.Run(name, func(b *testing.B) {
			cpu := cpuSeconds()
			for range b.N {
				if n := ask(q); want > 0 && n != want {
					b.Fatalf("%d entries, want %d", n, want)
				}
			}
			b.ReportMetric((cpuSeconds()-cpu)/float64(b.N)*1e3, "cpu-ms/page")
		})
	}
	measure("prefixes", &metapb.ListObjects{Prefix: "dir", Delimiter: "/", Limit: 1000}, 0)
	measure("keys", &metapb.ListObjects{Prefix: "dir", Limit: 63}, 16*63)
	runConcurrently(listBenchKeys, 256, func(_, i int) {
		key := fmt.Sprintf("queue/%06d", i)
		apply(key, &metapb.Command{Bucket: benchBucket[:], Key: key, Op: &metapb.Command_DeleteVersion{DeleteVersion: &metapb.DeleteVersion{MarkerId: make([]byte, 16)}}})
	})
	cpu := cpuSeconds()
	ask(&metapb.ListObjects{Prefix: "queue/", Limit: 1})
	fmt.Printf("the first page right after %d deletions: %.1f ms of CPU\n", listBenchKeys, (cpuSeconds()-cpu)*1e3)
	measure("fresh", &metapb.ListObjects{Prefix: "zzz/", Limit: 1}, 1)
	measure("behind-deletes", &metapb.ListObjects{Prefix: "queue/", Limit: 1}, 1)
	measure("fresh-again", &metapb.ListObjects{Prefix: "zzz/", Limit: 1}, 1)
}

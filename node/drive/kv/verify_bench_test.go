package kv

import (
	"math/rand/v2"
	"os"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
)

// BenchmarkVerify verifies tables that contain small records.
func BenchmarkVerify(b *testing.B) {
	tables := benchTables(b)
	for n := range b.N {
		if err := VerifyTable(tables[n%len(tables)], nil); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkOpenTable reads the table indexes, as startup does before Badger reads them again.
func BenchmarkOpenTable(b *testing.B) {
	tables := benchTables(b)
	for n := range b.N {
		h, err := openTable(tables[n%len(tables)])
		if err == nil {
			err = h.close()
		}
		if err != nil {
			b.Fatal(err)
		}
	}
}

func benchTables(b *testing.B) (tables []string) {
	b.Helper()
	dir := b.TempDir()
	bd, err := badger.Open(badger.DefaultOptions(dir).WithCompression(options.None).WithBlockCacheSize(0).WithLogger(nopLogger{}).WithMemTableSize(32 << 20).WithValueThreshold(100 << 10))
	if err != nil {
		b.Fatal(err)
	}
	rng := rand.New(rand.NewPCG(1, 2))
	for n := range 500 {
		txn := bd.NewTransaction(true)
		for k := range 100 {
			v := make([]byte, 400)
			for i := range v {
				v[i] = byte(rng.Uint32())
			}
			if err := txn.Set(testKey(n*100+k), v); err != nil {
				b.Fatal(err)
			}
		}
		if err := txn.Commit(); err != nil {
			b.Fatal(err)
		}
	}
	if err := bd.Close(); err != nil {
		b.Fatal(err)
	}
	names, err := os.ReadDir(dir)
	if err != nil {
		b.Fatal(err)
	}
	for _, n := range names {
		if info, err := n.Info(); err == nil && len(n.Name()) == 10 && n.Name()[6:] == ".sst" {
			tables = append(tables, dir+"/"+n.Name())
			b.SetBytes(info.Size())
		}
	}
	b.ResetTimer()
	return tables
}

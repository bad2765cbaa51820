package customerkey

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// TestNamesKeepTheirKey applies random changes, and checks that a name never refers to a second
// key, that a retired key never writes again, and that the registry survives encoding.
func TestNamesKeepTheirKey(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r, now := &Registry{Salt: make([]byte, saltSize)}, time.Unix(1_800_000_000, 0)
		names, retired := map[byte]string{}, map[string]bool{}
		for range 20 {
			name, key := rapid.StringMatching("[a-d]").Draw(t, "name"), rapid.ByteMax(4).Draw(t, "key")
			if rapid.Bool().Draw(t, "retire") {
				retired[name] = r.Retire(name, now) == nil
			} else if r.Register(name, []byte{key}, now) == nil {
				for k, n := range names {
					if (k == key) != (n == name) {
						t.Fatalf("key %d was registered as %q, but key %d is %q", key, name, k, n)
					}
				}
				names[key] = name
			}
			doc, err := r.Encode()
			if err != nil {
				t.Fatal(err)
			}
			if r, err = Decode(doc); err != nil {
				t.Fatal(err)
			}
			if got := r.NameOf([]byte{key}); got != names[key] || (r.CheckWrite(name) != nil) != retired[name] {
				t.Fatalf("key %d is %q, want %q; writing with %q: %v", key, got, names[key], name, r.CheckWrite(name))
			}
		}
	})
}

func TestRegistryRejectsInvalidChanges(t *testing.T) {
	r, now := &Registry{}, time.Now()
	if r.SetEnforced(true) == nil {
		t.Error("an empty registry was enforced")
	}
	for _, name := range []string{"", "-a", "a b", "ä", "a\n", "<b>", strings.Repeat("a", MaxName+1)} {
		if r.Register(name, []byte("key"), now) == nil {
			t.Errorf("the name %q was accepted", name)
		}
	}
	for n := range MaxKeys + 1 {
		name := fmt.Sprint("backup_1.x-", n)
		if err := r.Register(name, []byte(name), now); (err == nil) != (n < MaxKeys) {
			t.Errorf("key %d: %v", n, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	const salt = `"salt":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="`
	f.Add(`{"version":1,"enforced":true,"keys":[{"name":"a","registered":"2027-01-01T00:00:00Z"}],` + salt + `,"fingerprints":["AA=="]}`)
	f.Add(`{"version":1,` + salt + `,"fingerprints":["AA=="]}`)
	f.Fuzz(func(t *testing.T, doc string) {
		r, err := Decode([]byte(doc))
		if err != nil || doc == "" {
			return
		}
		name := r.NameOf([]byte{0})
		encoded, err := r.Encode()
		if err != nil {
			return // a time that JSON can read but not write
		}
		again, err := Decode(encoded)
		if err != nil || again.NameOf([]byte{0}) != name || !reflect.DeepEqual(again.CheckWrite(name), r.CheckWrite(name)) {
			t.Errorf("%s became %s: %v", doc, encoded, err)
		}
	})
}

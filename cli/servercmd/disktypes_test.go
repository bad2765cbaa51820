package servercmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"holdfast/server"
)

func TestParseDiskTypes(t *testing.T) {
	for values, want := range map[string]string{
		"HDD,/d2/ = ssd":  "map[:true /d2:false]",
		"/d{1...2}=hdd":   "map[/d1:true /d2:true]",
		"nvme":            "is invalid",
		"=hdd":            "is invalid",
		"hdd=/d1":         "is invalid",
		"/d{1...3}=hdd":   "/d3 is not a drive",
		"hdd,ssd":         "contradicts",
		"/d1=ssd,/d1=hdd": "contradicts",
	} {
		if got := fmt.Sprint(parseDiskTypes(strings.Split(values, ","), []string{"/d1", "/d2"})); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", values, got, want)
		}
	}
}

func TestDiskTypesRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.MapOf(rapid.StringMatching(`(/[a-z=]{1,4}){0,2}`), rapid.Bool()).Draw(t, "types")
		var values []string
		for dir, rotational := range want {
			values = append(values, strings.TrimPrefix(dir+map[bool]string{true: "=hdd", false: "=ssd"}[rotational], "="))
		}
		if got, err := parseDiskTypes(values, slices.Collect(maps.Keys(want))); err != nil || !maps.Equal(got, want) {
			t.Fatalf("%q: got %v, %v", values, got, err)
		}
	})
}

func FuzzParseDiskTypes(f *testing.F) {
	f.Add("/d{1...2}=hdd")
	f.Add("ssd")
	f.Fuzz(func(t *testing.T, value string) {
		drives := []string{"/d1", "/d2"}
		got, err := parseDiskTypes([]string{value}, drives)
		if (err == nil) != (len(got) > 0) {
			t.Fatalf("got %v, %v", got, err)
		}
		for dir := range got {
			if dir != server.AllDataDrives && !slices.Contains(drives, dir) {
				t.Fatalf("accepted %q, which is not a drive", dir)
			}
		}
	})
}

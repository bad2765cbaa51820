package kind

import (
	"fmt"
	"io"
	"testing"
)

func TestRequireNamesFirstMissingField(t *testing.T) {
	type node struct{ ID [4]byte }
	type Config struct {
		Out      io.Writer
		Self     node
		Optional string
	}
	for _, c := range []struct {
		config any
		want   string
	}{
		{Config{}, "test: Config.Out is required"},
		{&Config{Out: io.Discard}, "test: Config.Self.ID is required"},
		{Config{Out: io.Discard, Self: node{[4]byte{1}}}, "<nil>"},
	} {
		if got := fmt.Sprint(Require("test", c.config, "Out", "Self.ID")); got != c.want {
			t.Errorf("Require(%+v) = %s, want %s", c.config, got, c.want)
		}
	}
}

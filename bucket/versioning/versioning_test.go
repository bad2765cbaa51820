package versioning

import (
	"testing"

	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

func document(inside string) string {
	return "<VersioningConfiguration>" + inside + "</VersioningConfiguration>"
}

func TestParseAndWriteXML(t *testing.T) {
	for _, row := range []struct {
		in   string
		want Config
		kind kind.Kind
	}{
		{document("<Status>Enabled</Status>"), Config{State: Enabled}, 0},
		{document("<Status> Suspended\n</Status>"), Config{State: Suspended}, 0},
		{document("<MfaDelete>Disabled</MfaDelete><Status>Enabled</Status>"), Config{Enabled, true}, 0},
		{document("<Status>Enabled</Status><MfaDelete>Enabled</MfaDelete>"), Config{}, kind.NotImplemented},
		{document("<Status>Enabled</Status><MfaDelete>on</MfaDelete>"), Config{}, kind.MalformedXML},
		{document(""), Config{}, kind.IllegalVersioning},
		{document("<MfaDelete>Disabled</MfaDelete>"), Config{}, kind.IllegalVersioning},
		{document("<Status/>"), Config{}, kind.MalformedXML},
		{document("<Status>enabled</Status>"), Config{}, kind.MalformedXML},
		{document("<Status>Enabled</Status><Status>Enabled</Status>"), Config{}, kind.MalformedXML},
		{document("<State>Enabled</State>"), Config{}, kind.MalformedXML},
		{"<Versioning/>", Config{}, kind.MalformedXML},
		{"", Config{}, kind.MalformedXML},
	} {
		if got, err := Parse(row.in); got != row.want || (err != nil) != (row.kind != 0) || kind.Of(err) != row.kind {
			t.Errorf("%s: %+v, %v", row.in, got, err)
		}
	}
	const head = `<?xml version="1.0" encoding="UTF-8"?>` + "\n" + `<VersioningConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/">`
	for c, want := range map[Config]string{{}: "", {State: Enabled}: "<Status>Enabled</Status>", {Suspended, true}: "<Status>Suspended</Status><MfaDelete>Disabled</MfaDelete>"} {
		if got := xmlio.Marshal(c); got != head+want+"</VersioningConfiguration>" {
			t.Error(got)
		}
	}
}

func TestObjectLockRequiresVersioning(t *testing.T) {
	for s, ok := range map[State]bool{Enabled: true, Suspended: false, Unset: false} {
		if err := s.CheckAllowedWithLock(); (err == nil) != ok || !ok && !kind.Is(err, kind.InvalidBucketState) {
			t.Errorf("%q: %v", s, err)
		}
	}
}

func FuzzVersioning(f *testing.F) {
	f.Add(document("<Status>Enabled</Status>"))
	f.Add(document("<MfaDelete>Disabled</MfaDelete>"))
	f.Fuzz(func(t *testing.T, in string) {
		if c, err := Parse(in); err == nil {
			if again, err := Parse(xmlio.Marshal(c)); err != nil || again != c {
				t.Fatalf("%+v became %+v, %v", c, again, err)
			}
		}
	})
}

package payer

import (
	"testing"

	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

func document(inside string) string {
	return "<RequestPaymentConfiguration>" + inside + "</RequestPaymentConfiguration>"
}

func TestParseAndWriteXML(t *testing.T) {
	for in, want := range map[string]Payer{
		document("<Payer>BucketOwner</Payer>"): BucketOwner, document("<Payer>Requester</Payer>"): Requester,
		document("<Payer>requester</Payer>"): "", document("<Payer/>"): "", document(""): "", document("<Payer>Requester</Payer><Payer>Requester</Payer>"): "", "<Payer/>": "", "": "",
	} {
		got, err := Parse(in)
		if got != want || want == "" && !kind.Is(err, kind.MalformedXML) {
			t.Errorf("%s: %q, %v", in, got, err)
		}
	}
	const want = `<?xml version="1.0" encoding="UTF-8"?>` + "\n" + `<RequestPaymentConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Payer>BucketOwner</Payer></RequestPaymentConfiguration>`
	if got := xmlio.Marshal(Payer("")); got != want {
		t.Error(got)
	}
}

func FuzzPayer(f *testing.F) {
	f.Add(document("<Payer>Requester</Payer>"))
	f.Fuzz(func(t *testing.T, in string) {
		if p, err := Parse(in); err == nil {
			if again, err := Parse(xmlio.Marshal(p)); err != nil || again != p {
				t.Fatalf("%q became %q, %v", p, again, err)
			}
		}
	})
}

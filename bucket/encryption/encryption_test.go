package encryption

import (
	"strings"
	"testing"

	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

func document(inside string) string {
	return "<ServerSideEncryptionConfiguration><Rule>" + inside + "</Rule></ServerSideEncryptionConfiguration>"
}

func defaultElement(inside string) string {
	return "<ApplyServerSideEncryptionByDefault>" + inside + "</ApplyServerSideEncryptionByDefault>"
}

const (
	aes     = "<SSEAlgorithm>AES256</SSEAlgorithm>"
	kms     = "<SSEAlgorithm>aws:kms</SSEAlgorithm>"
	on      = "<BucketKeyEnabled>true</BucketKeyEnabled>"
	off     = "<BucketKeyEnabled>false</BucketKeyEnabled>"
	blocked = "<BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes>"
	open    = "<BlockedEncryptionTypes><EncryptionType>NONE</EncryptionType></BlockedEncryptionTypes>"
)

func TestParseRoundTrip(t *testing.T) {
	const head = `<?xml version="1.0" encoding="UTF-8"?>` + "\n" + `<ServerSideEncryptionConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Rule>`
	for _, row := range []struct{ in, out string }{
		{defaultElement(aes), defaultElement(aes) + off},
		{defaultElement(aes) + on, defaultElement(aes) + on},
		{defaultElement(kms), defaultElement(kms) + off},
		{off + defaultElement("<KMSMasterKeyID>fool-me-again</KMSMasterKeyID>"+kms), defaultElement(kms+"<KMSMasterKeyID>fool-me-again</KMSMasterKeyID>") + off},
		{defaultElement(kms+"<KMSMasterKeyID>arn:aws:kms:us-east-1:1:key/a-b</KMSMasterKeyID>") + on, defaultElement(kms+"<KMSMasterKeyID>arn:aws:kms:us-east-1:1:key/a-b</KMSMasterKeyID>") + on},
		{defaultElement(aes) + blocked, defaultElement(aes) + off + blocked},
		{open + defaultElement(aes), defaultElement(aes) + off + open},
		{blocked, off + blocked},
		{on, on},
		{defaultElement(aes) + "<BlockedEncryptionTypes/>", defaultElement(aes) + off},
		{defaultElement(aes) + "<BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes>", defaultElement(aes) + off + blocked},
	} {
		c, err := Parse(document(row.in))
		if err != nil {
			t.Errorf("%s: %v", row.in, err)
			continue
		}
		if got := xmlio.Marshal(c); got != head+row.out+"</Rule></ServerSideEncryptionConfiguration>" {
			t.Errorf("%s became %s", row.in, got)
		}
	}
}

func TestParseErrors(t *testing.T) {
	for in, want := range map[string]kind.Kind{
		document(""):                        kind.MalformedXML,
		document(aes):                       kind.MalformedXML,
		document(defaultElement("")):        kind.MalformedXML,
		document(defaultElement(aes + aes)): kind.MalformedXML,
		document(defaultElement("<SSEAlgorithm>aes256</SSEAlgorithm>")):                                                                                                kind.MalformedXML,
		document(defaultElement("<SSEAlgorithm>SSE-C</SSEAlgorithm>")):                                                                                                 kind.MalformedXML,
		document(defaultElement("<SSEAlgorithm>aws:kms:dsse</SSEAlgorithm>")):                                                                                          kind.NotImplemented,
		document(defaultElement(aes + "<KMSMasterKeyID>k</KMSMasterKeyID>")):                                                                                           kind.InvalidArgument,
		document(defaultElement(kms + "<KMSMasterKeyID>" + strings.Repeat("k", MaxKeyID+1) + "</KMSMasterKeyID>")):                                                     kind.InvalidArgument,
		document(defaultElement(kms + "<KMSMasterKeyID>a&#10;b</KMSMasterKeyID>")):                                                                                     kind.InvalidArgument,
		document(defaultElement(aes) + "<BucketKeyEnabled>yes</BucketKeyEnabled>"):                                                                                     kind.MalformedXML,
		document(defaultElement(aes) + "<BlockedEncryptionTypes><EncryptionType>SSE-S3</EncryptionType></BlockedEncryptionTypes>"):                                     kind.MalformedXML,
		document(defaultElement(aes) + "<BlockedEncryptionTypes><EncryptionType>NONE</EncryptionType><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes>"): kind.MalformedXML,
		"<ServerSideEncryptionConfiguration/>":                                                                                                                         kind.MalformedXML,
		"<ServerSideEncryptionConfiguration><Rule>" + defaultElement(aes) + "</Rule><Rule>" + defaultElement(aes) + "</Rule></ServerSideEncryptionConfiguration>":      kind.MalformedXML,
		"<Encryption/>": kind.MalformedXML,
	} {
		if _, err := Parse(in); !kind.Is(err, want) {
			t.Errorf("%s: %v", in, err)
		}
	}
}

func TestBlocksSSEC(t *testing.T) {
	for _, row := range []struct {
		c               *Config
		byDefault, want bool
	}{
		{nil, false, false}, {nil, true, true}, {&Config{}, false, false}, {&Config{}, true, true},
		{&Config{Blocked: BlockSSEC}, false, true}, {&Config{Blocked: BlockNone}, true, false},
	} {
		if row.c.BlocksSSEC(row.byDefault) != row.want {
			t.Errorf("%+v", row)
		}
	}
}

func FuzzEncryption(f *testing.F) {
	for _, s := range []string{defaultElement(aes), defaultElement(kms+"<KMSMasterKeyID>a b</KMSMasterKeyID>") + on + blocked, open} {
		f.Add(document(s))
	}
	f.Fuzz(func(t *testing.T, in string) {
		if c, err := Parse(in); err == nil {
			if again, err := Parse(xmlio.Marshal(c)); err != nil || *again != *c {
				t.Fatalf("%+v became %+v, %v", c, again, err)
			}
		}
	})
}

func TestInheritBlocking(t *testing.T) {
	for _, row := range []struct{ former, next, want Blocking }{
		{BlockUnset, BlockUnset, BlockUnset}, {BlockSSEC, BlockUnset, BlockSSEC}, {BlockNone, BlockUnset, BlockNone},
		{BlockSSEC, BlockNone, BlockNone}, {BlockNone, BlockSSEC, BlockSSEC}, {BlockUnset, BlockSSEC, BlockSSEC},
	} {
		c := &Config{Algorithm: SSES3, Blocked: row.next}
		c.InheritBlocking(&Config{Algorithm: SSEKMS, KeyID: "k", Blocked: row.former})
		if *c != (Config{Algorithm: SSES3, Blocked: row.want}) {
			t.Errorf("%q after %q: %+v", row.next, row.former, c)
		}
		c.InheritBlocking(nil)
	}
}

func TestResetKeepsOnlySSECBlock(t *testing.T) {
	if got := (&Config{Algorithm: SSEKMS, KeyID: "k", BucketKey: true, Blocked: BlockSSEC}).AfterDelete(); got == nil || *got != (Config{Blocked: BlockSSEC}) {
		t.Errorf("got %+v", got)
	}
	for _, c := range []*Config{nil, {Algorithm: SSES3}, {Algorithm: SSES3, Blocked: BlockNone}} {
		if got := c.AfterDelete(); got != nil {
			t.Errorf("Reset of %+v returned %+v, want nil", c, got)
		}
	}
}

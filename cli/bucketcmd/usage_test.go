package bucketcmd

import "testing"

func TestEscapeCSVFormula(t *testing.T) {
	for text, want := range map[string]string{"": "", "photos": "photos", "=1+1": "'=1+1", "+49": "'+49", "-5": "'-5", "@sum": "'@sum", "\tx": "'\tx", "a=b": "a=b"} {
		if got := escapeCSVFormula(text); got != want {
			t.Errorf("%q is %q, want %q", text, got, want)
		}
	}
}

func TestSumByAccount(t *testing.T) {
	all := sumByAccount([]UsageRow{{Bucket: "a", AccountID: "1", Bytes: 5, Objects: 1, Versions: 2}, {Bucket: "b", AccountID: "1", Bytes: 7, Objects: 3, Versions: 3}, {Bucket: "c", AccountID: "2"}})
	if len(all) != 2 {
		t.Fatalf("%d accounts", len(all))
	}
	for _, r := range all {
		if r.AccountID == "1" && (r.Buckets != 2 || r.Bytes != 12 || r.Objects != 4 || r.Versions != 5) {
			t.Errorf("%+v", r)
		}
	}
}

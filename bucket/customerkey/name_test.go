package customerkey

import (
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"strings"
	"testing"
)

func TestNameMustHideKey(t *testing.T) {
	random := sha256.Sum256([]byte("seed"))
	for n, key := range [][]byte{random[:], []byte("Correct-Horse.Battery_Staple1234"), []byte("a------------------------------b")} {
		digest := md5.Sum(key)
		export := func(set func(algorithm, key, keyMD5 string)) error {
			set("AES256", base64.StdEncoding.EncodeToString(key), base64.StdEncoding.EncodeToString(digest[:]))
			return nil
		}
		forms := map[string]string{"plain": string(key)}
		for secret, raw := range map[string][]byte{"key": key, "MD5": digest[:]} {
			forms[secret+" in base64"] = base64.StdEncoding.EncodeToString(raw)
			forms[secret+" in unpadded base64"] = base64.RawStdEncoding.EncodeToString(raw)
			forms[secret+" in URL base64"] = base64.RawURLEncoding.EncodeToString(raw)
			forms[secret+" in hexadecimal"] = hex.EncodeToString(raw)
			forms[secret+" in upper-case hexadecimal"] = strings.ToUpper(hex.EncodeToString(raw))
		}
		for form, text := range forms {
			for _, name := range []string{text, "key-" + text + ".v2", "k" + text[:min(len(text), MaxName-1)]} {
				if err := CheckNameHidesKey(name, export); err == nil {
					t.Errorf("key %d: a name with the form %q was accepted", n, form)
				} else if strings.Contains(err.Error(), text[:8]) {
					t.Errorf("key %d: the error for the form %q contains the name", n, form)
				}
			}
		}
		for _, name := range []string{"a", "backup-2027", "Correct-Horse", "0123456789abcdef0123456789abcdef"} {
			if err := CheckNameHidesKey(name, export); err != nil {
				t.Errorf("key %d, name %s: %v", n, name, err)
			}
		}
	}
}

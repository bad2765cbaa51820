package secret

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"holdfast/internal/keyfile"
)

func loadText(t interface {
	Helper()
	TempDir() string
	Fatal(...any)
}, text string) (Root, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "root.env")
	if err := keyfile.Create(path, []byte(text), keyfile.Private); err != nil {
		t.Fatal(err)
	}
	return LoadRoot(path)
}

func TestRootFileAcceptsShellSyntax(t *testing.T) {
	for text, want := range map[string]string{
		`HOLDFAST_ROOT_PASSWORD="pass-word-1"`:             "pass-word-1",
		`HOLDFAST_ROOT_PASSWORD='pass-word-1'`:             "pass-word-1",
		`export HOLDFAST_ROOT_PASSWORD=pass-word-1`:        "pass-word-1",
		"export\tHOLDFAST_ROOT_PASSWORD = \"pass-word-1\"": "pass-word-1",
		`HOLDFAST_ROOT_PASSWORD=pass-word-1 # the new one`: "pass-word-1",
		`HOLDFAST_ROOT_PASSWORD="pass-word-1" # it's new`:  "pass-word-1",
		`HOLDFAST_ROOT_PASSWORD="a\"b\\c\$d\e$fgh"`:        `a"b\c$d\e$fgh`,
		`HOLDFAST_ROOT_PASSWORD='a"b\\c$d#'`:               `a"b\\c$d#`,
		`HOLDFAST_ROOT_PASSWORD="with # inside"`:           "",
		// Without a leading quote, every character is literal, for backward compatibility.
		`HOLDFAST_ROOT_PASSWORD=pass'wo"rd#1\$x`: `pass'wo"rd#1\$x`,
		`HOLDFAST_ROOT_PASSWORD=#pass=word"`:     `#pass=word"`,
	} {
		for _, end := range []string{"\n", "\r\n", "\r"} {
			r, err := loadText(t, "\uFEFF# root"+end+end+"HOLDFAST_ROOT_USER = 'admin'"+end+text+end)
			if want == "" {
				if err == nil || !strings.Contains(err.Error(), "without spaces") {
					t.Errorf("%s: %v", text, err)
				}
			} else if err != nil || r.User != "admin" || r.Password() != want {
				t.Errorf("%s: %q, %v", text, r.Password(), err)
			}
		}
	}
}

func TestRootFileErrorsIncludeLine(t *testing.T) {
	for text, want := range map[string]string{
		`HOLDFAST_ROOT_PASSWORD="canary-canary`:      `line 2: unterminated quoted value: missing closing "`,
		`HOLDFAST_ROOT_PASSWORD='canary-canary"`:     "missing closing '",
		`HOLDFAST_ROOT_PASSWORD="canary"canary`:      "unexpected text after the closing quote",
		`HOLDFAST_ROOT_PASSWORD: canary-canary`:      `missing "="`,
		`=canary-canary`:                             "missing name before",
		`HOLDFAST_ROOT_USER=canary`:                  "line 2: HOLDFAST_ROOT_USER is set twice",
		`HOLDFAST_ROOT_PASWORD=canary-canary`:        "want HOLDFAST_ROOT_USER or HOLDFAST_ROOT_PASSWORD",
		`exportHOLDFAST_ROOT_PASSWORD=canary-canary`: "unknown variable",
	} {
		_, err := loadText(t, "HOLDFAST_ROOT_USER=admin\n"+text+"\n")
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "canary") {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

// Both Holdfast and a shell must read a saved password unchanged.
func TestSavedPasswordRoundTrip(t *testing.T) {
	dir := t.TempDir()
	rapid.Check(t, func(rt *rapid.T) {
		password := rapid.StringMatching(`[!-~]{8,40}`).Draw(rt, "password")
		if got, err := parseShellValue(shellQuote(password), false); err != nil || got != password {
			rt.Fatalf("%q was written as %s and read as %q, %v", password, shellQuote(password), got, err)
		}
	})
	sh, err := exec.LookPath("sh")
	if err != nil {
		t.Skip("no shell")
	}
	const password = `a"b'c$d` + "`e`" + `\f!g~#;&|(`
	r, err := NewRoot("admin", password)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "root.env")
	if err := SaveRoot(path, r); err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), sh, "-c", `. "$0"; printf %s "$HOLDFAST_ROOT_PASSWORD"`, path).Output()
	if err != nil || string(out) != password {
		t.Errorf("the shell read %q, %v", out, err)
	}
	if again, err := LoadRoot(path); err != nil || again.Password() != password {
		t.Errorf("%q, %v", again.Password(), err)
	}
}

// FuzzRootFile checks that valid unquoted passwords are read literally, and that errors never
// include a value.
func FuzzRootFile(f *testing.F) {
	for _, value := range []string{"password1", `"password1"`, `'pass`, ` "a\" # b`, "pass#word", "pass #word", `pa\$ssword`, "#password"} {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		_, got, err := ParseAssignment(EnvPassword + "=" + value)
		if err != nil && len(value) > 12 && strings.Contains(err.Error(), value) {
			t.Fatalf("the error quotes %q", value)
		}
		if _, plain := NewRoot("admin", value); plain != nil || strings.ContainsRune(`"'`, rune(value[0])) {
			return
		}
		if err != nil || got != value {
			t.Errorf("%q became %q, %v", value, got, err)
		}
	})
}

// Quotes, missing padding and the URL-safe alphabet must not change the secret.
func TestClusterSecretSurvivesCopying(t *testing.T) {
	const text = "+/vv8g4fHh0cGxoZGBcWFRQTEhEQDw4NDAsKCQgHBgU="
	want, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	for _, copied := range []string{`"` + text + `"`, "'" + text + "'\r\n", strings.TrimSuffix(text, "="), "-_" + text[2:]} {
		if c, err := Parse(copied); err != nil || string(c.bytes()) != string(want.bytes()) {
			t.Errorf("%q: %v", copied, err)
		}
	}
	if _, err := Parse(strings.Repeat("0123456789abcdef", 4)); err == nil || !strings.Contains(err.Error(), "hexadecimal") {
		t.Errorf("hexadecimal digits: %v", err)
	}
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, append([]byte("\uFEFF"), text...), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(path); err != nil {
		t.Errorf("a byte-order mark: %v", err)
	}
}

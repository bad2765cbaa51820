package redact

import (
	"net/url"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestURLOmitsAnyPassword(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		punctuation := rapid.StringOfN(rapid.RuneFrom([]rune(`:/?#@%" 1`)), 0, 4, -1)
		password := punctuation.Draw(t, "start") + "SECRET" + punctuation.Draw(t, "end")
		address := rapid.SampledFrom([]string{"https://admin:%@host", "admin:%@host:9000", "https://%@host/a", "https://host/?token=%"}).Draw(t, "form")
		if got := URL(strings.Replace(address, "%", password, 1)); strings.Contains(got, "SECRET") {
			t.Fatal(got)
		}
	})
	if got := URL("https://host:9000/realms/staff"); got != "https://host:9000/realms/staff" {
		t.Errorf("an address without secrets became %s", got)
	}
}

func TestTextReplacesPasswordsAndKeyNames(t *testing.T) {
	for text, want := range map[string]string{
		`source "https://admin:pw@old:9000" does not exist`: `source "https://REDACTED@old:9000" does not exist`,
		"amqp://a:p/w@x@mq and nats://token@[::1]:4222":     "amqp://REDACTED@mq and nats://REDACTED@[::1]:4222",
		"https://host:9000/mail/ann@example.com":            "https://host:9000/mail/ann@example.com",
		"https://[::1]:9000/ann@example.com":                "https://[::1]:9000/ann@example.com",
		"/vault?retire-customer-key=abc&x=1":                "/vault?retire-customer-key=REDACTED&x=1",
		"/vault?enforce-customer-keys=true":                 "/vault?enforce-customer-keys=true",
	} {
		if got := Text(text); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestHasCredentialsDetectsSlashInPassword(t *testing.T) {
	for address, want := range map[string]bool{
		"https://admin:pw@host": true, "https://admin:12/34@host": true, "https://admin:/pw@host": true,
		"https://hooks.example.com:8443/a@b": false, "https://hooks/a@b": false, "https://hooks:8443/a%40b": false,
	} {
		if u, err := url.Parse(address); err != nil || HasCredentials(u) != want {
			t.Errorf("%s: want %t, error %v", address, want, err)
		}
	}
}

package server

import (
	"testing"

	"holdfast/erasure"
)

func TestShareableSettingsOmitAnUnsetScheme(t *testing.T) {
	if got, ok := (&Config{}).shareableSettings()["Scheme"]; ok {
		t.Errorf("Scheme = %v, want none", got)
	}
	c := Config{Scheme: erasure.Scheme{K: 1}}
	if got := c.shareableSettings()["Scheme"]; got != "1+0" {
		t.Errorf("Scheme = %v, want 1+0", got)
	}
}

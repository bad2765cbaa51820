package helm

import (
	"maps"
	"os"
	"path/filepath"
	"testing"

	"sigs.k8s.io/yaml"
)

// TestNullValueSelectsDefault checks that an empty value, such as "replicas:", selects
// the default at every level of values.yaml.
func TestNullValueSelectsDefault(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(chart, "values.yaml"))
	must(t, err)
	var defaults map[string]any
	must(t, yaml.Unmarshal(text, &defaults))
	// Enable optional features, because a disabled feature would hide missing settings.
	on := []string{"tls.issuer.name=a", "monitoring.serviceMonitor.enabled=true", "monitoring.rules.enabled=true", "monitoring.dashboard.enabled=true"}
	rendered := func(set ...string) map[string]string {
		files, err := templates(t, "holdfast", values(t, "", append(on, set...)...))
		if err != nil {
			t.Fatal(set, err)
		}
		delete(files, "holdfast/templates/secret.yaml") // contains random values
		return files
	}
	want, names := rendered(), 0
	var check func(prefix string, section map[string]any)
	check = func(prefix string, section map[string]any) {
		for name, value := range section {
			if path := prefix + name; path != "image" && path != "tls" && path != "monitoring" {
				names++
				if got := rendered(path + "=null"); !maps.Equal(got, want) && !disablesFeature(path) {
					t.Errorf("%s: null does not select the default %v", path, value)
				}
			}
			if inner, ok := value.(map[string]any); ok && name != "resources" && name != "podSecurityContext" && name != "labels" {
				check(prefix+name+".", inner)
			}
		}
	}
	check("", defaults)
	if names < 40 {
		t.Errorf("only %d keys were checked", names)
	}
}

// disablesFeature reports whether setting path to null disables a feature that the test enabled.
func disablesFeature(path string) bool {
	switch path {
	case "tls.issuer", "tls.issuer.name", "monitoring.serviceMonitor", "monitoring.serviceMonitor.enabled", "monitoring.rules",
		"monitoring.rules.enabled", "monitoring.dashboard", "monitoring.dashboard.enabled":
		return true
	}
	return false
}

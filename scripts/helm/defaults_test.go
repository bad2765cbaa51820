package helm

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestNullValueRemovesOptionalDefault(t *testing.T) {
	for path, text := range removableDefaults() {
		for _, null := range []bool{false, true} {
			set := []string{"monitoring.dashboard.enabled=true"}
			if null {
				set = append(set, path+"=null")
			}
			files, err := templates(t, "holdfast", values(t, "", set...))
			must(t, err)
			if got := strings.Contains(strings.Join(slices.Collect(maps.Values(files)), ""), text); got == null {
				t.Errorf("with %v, %q is rendered: %t", set, text, got)
			}
		}
	}
}

// removableDefaults maps each value that null removes to a text that its default renders.
func removableDefaults() map[string]string {
	return map[string]string{
		"resources": "memory: 1Gi", "podSecurityContext": "runAsUser:", "onePodPerMachine": "podAntiAffinity:",
		"monitoring.dashboard.labels": "grafana_dashboard:",
	}
}

// TestNullValueSelectsDefault checks that an empty value, such as "replicas:", selects
// the default for all other keys of values.yaml.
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
			if path := prefix + name; path != "image" && path != "tls" && path != "monitoring" && removableDefaults()[path] == "" {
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
	if names < 36 {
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

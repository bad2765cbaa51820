//go:build integration

package slowtest

import "testing"

// Otherwise the integration tier would pass without running its tests.
func TestIntegrationTagIsDetected(t *testing.T) {
	if !hasIntegrationTag() {
		t.Error("the build information does not contain the integration tag")
	}
}

// Package helm tests the chart in deploy/helm. It checks that the rendered Kubernetes objects are
// valid and consistent, and that invalid values are rejected with a clear error. `make helm` runs
// the tests with the pinned version of Helm.
package helm

//go:build integration

package slowtest

const integration = true

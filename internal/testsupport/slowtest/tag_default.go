//go:build !integration

package slowtest

const integration = false

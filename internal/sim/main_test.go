//go:build integration

package sim

import (
	"testing"

	"holdfast/internal/testsupport/slowtest"
)

func TestMain(m *testing.M) { slowtest.Main(m) }

//go:build integration

package sim

import (
	"testing"

	"holdfast/internal/slowtest"
)

func TestMain(m *testing.M) { slowtest.Main(m) }

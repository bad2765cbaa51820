package replicaplan

import (
	"testing"

	"holdfast/internal/testsupport/slowtest"
)

func TestMain(m *testing.M) { slowtest.Main(m) }

package server_test

import (
	"testing"

	"holdfast/internal/testsupport/slowtest"
)

func TestMain(m *testing.M) { slowtest.Main(m) }

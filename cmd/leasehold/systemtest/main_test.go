package systemtest

import (
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
)

func TestMain(m *testing.M) { clitest.Main(m) }

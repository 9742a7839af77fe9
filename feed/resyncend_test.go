package feed

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

func TestEndOfAnIPv6Resync(t *testing.T) {
	st := Statement{Family: ingestv1.Family_FAMILY_IPV6, LongestLease: 3600}
	var end ingestv1.ResyncEnd
	errtest.Must(t, proto.Unmarshal(st.encodeEnd(time.Unix(1000, 0), new(int64(901)), 0), &end))
	if end.GetDataAge() != 100 || end.GetLongestLease() != 3600 {
		t.Errorf("got %v, want an age of 100 s and a lease time of 3600 s", &end)
	}
}

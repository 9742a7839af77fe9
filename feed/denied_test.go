package feed

import (
	"context"
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestWrongCertificateEndsTheCommand(t *testing.T) {
	denies := func(context.Context, uint64) error { return status.Error(codes.PermissionDenied, "this is a reader") }
	config := testConfig(serve(t, &node{cluster: &cluster{}, ack: denies}))
	config.FailIfDenied = true
	if err := newAgent(t, config, &list{n: 30}).Run(t.Context()); !errors.Is(err, ErrDenied) || !strings.HasSuffix(err.Error(), ": this is a reader") {
		t.Errorf("%v, want the node's words", err)
	}
}

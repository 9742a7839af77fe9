package status

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/internal/typed"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// meantAsAddress matches an address or a prefix, also with a typing error.
var meantAsAddress = regexp.MustCompile(`^(?:\d+\.\d+\.[\d.]*|[[:xdigit:]]*:[[:xdigit:]]*:\S*)(?:/\d*)?$`)

// linkName returns the value of --link if that is a name, and else "".
func (f *bindingFilter) linkName() string {
	if _, err := parseAddressOrPrefix(f.link); err == nil || meantAsAddress.MatchString(f.link) {
		return ""
	}
	return typed.Trim(f.link)
}

// findNamedLinks returns the address of each link that `leasehold links` prints with this name, under NAME or DEFINED BY. There may be several:
// the links of both families often have one name.
func findNamedLinks(ctx context.Context, conn grpc.ClientConnInterface, name string) (addresses []string, err error) {
	links, err := adminv1.NewAdminClient(conn).Links(ctx, &adminv1.LinksRequest{})
	if err != nil {
		return nil, err
	}
	counts, err := adminv1.NewRelaysClient(conn).CountLinks(ctx, &adminv1.CountLinksRequest{})
	if err != nil {
		return nil, err
	}
	for _, l := range linkObjects(links.GetLinks(), counts.GetLinks()) {
		if (l.Name == name || slices.Contains(l.Labels, name)) && !slices.Contains(addresses, l.Link) {
			addresses = append(addresses, l.Link)
		}
	}
	if addresses == nil {
		return nil, fmt.Errorf("--link: %.80q is no address, no prefix, and no name that `leasehold links` prints", name)
	}
	return addresses, nil
}

// openBindings returns a function that receives the answer to a request, and then io.EOF. If there are links, it asks for each of them in turn.
func openBindings(ctx context.Context, admin adminv1.AdminClient, req *adminv1.ListBindingsRequest, links []string) func() (*adminv1.ListBindingsResponse, error) {
	if links == nil {
		links = []string{req.GetLink()}
	}
	var stream adminv1.Admin_ListBindingsClient
	return func() (r *adminv1.ListBindingsResponse, err error) {
		for ; len(links) > 0; stream, links = nil, links[1:] {
			if stream == nil {
				one := proto.CloneOf(req)
				one.Link = links[0]
				if stream, err = admin.ListBindings(ctx, one); err != nil {
					return nil, err
				}
			}
			if r, err = stream.Recv(); !errors.Is(err, io.EOF) {
				return r, err
			}
		}
		return nil, io.EOF
	}
}

# Says which router the clients of each pool are behind. Enter your own pools.
from ipaddress import ip_network
import sys

ROUTERS = {  # for each pool: the router's address on the customers' link, and its relay-id
    "2001:db8:1020::/64": {"link": "2001:db8:1020::1", "relay_id": "0003000102005e005309"},
    "2001:db8:7501::/48": {"link": "2001:db8:7501::1", "relay_id": "0003000102005e005309"},
}

def with_router(lease):
    leased = ip_network(lease.get("prefix") or lease["address"])
    for pool, router in ROUTERS.items():
        if leased.subnet_of(ip_network(pool)):
            return {**lease, "relays": [{"peer": "::", **router}]}
    print(f"routers.py has no router for {leased}", file=sys.stderr)
    return lease

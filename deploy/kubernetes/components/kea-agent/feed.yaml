# For one Kea, or for both of a pair. For DHCPv6, name kea-leases6.csv and kea-dhcp6.conf.
cluster: ["leasehold-grpc:5470"]
tls: {certificate: kea.pem, key: kea.key, ca: cluster-ca.pem}
http: {listen: "[::]:5474"} # for Prometheus: all who reach the pod can read its counts
# instance: kea # only for a server without a partner: a name that stays when the host's name changes
sources:
  - name: kea
    kea: {leases: /var/lib/kea/kea-leases4.csv, config: /etc/kea/kea-dhcp4.conf}

#!/usr/bin/env bash
# write.sh BINARY FOLDER: lets the program of the newest release write the data that TestReleasedDataOpens opens from then on. Every kind of
# record is in it. Data of earlier releases stays as it is. Leases that the test is to find in force last for ever.
set -euo pipefail
binary=$1 to=$2
dir=$(mktemp -d)
trap 'kill $(jobs -p) && wait || true; rm -rf "$dir"' EXIT
"$binary" dev --nodes 1 --data-dir "$dir" &
until [ -e "$dir/cluster.json" ]; do sleep 0.1; done
address() { sed -nE "s/.*\"$1\": \"(.*)\".*/\1/p" "$dir/cluster.json"; }
grpc=$(address grpc) http=$(address http)
push() { "$binary" feed push --quiet --cluster "$grpc" --source "$@"; }

# A checkpoint is proposed once enough has changed, at most every ten seconds.
checkpoint() {
	local before; before=$(curl -s "$http/metrics" | grep '^leasehold_checkpoint_index')
	for i in {10..99}; do echo "{\"address\":\"2001:db8:1000::c:$i\",\"duid\":\"000300010200000000$i\",\"iaid\":$1,\"valid\":7200}"; done | push many
	while [ "$(curl -s "$http/metrics" | grep '^leasehold_checkpoint_index')" = "$before" ]; do sleep 0.1; done
}

# The two servers of a pair, in each family, are lease files of Kea with an agent at each.
# row SERVERS HOST VALID [CLIENT] writes a lease, or with VALID 0 its deletion.
row() {
	local server client=${4:-$2} expire=$(($(date +%s) + $3))
	for server in $1; do
		echo "203.0.113.$2,02:00:5e:00:53:$client,,$3,$expire,1,0,0,cpe-$client,0," >>"$dir/${server}4.csv"
		echo "2001:db8:90$2::,00:03:00:01:02:00:5e:00:53:$client,$3,$expire,1,$3,2,1,56,0,0,,,0,,," >>"$dir/${server}6.csv"
	done
}
declare -A agents
start_agents() {
	for family in 4 6; do
		"$binary" feed kea --leases "$dir/$1$family.csv" --source "pair$family" --instance "$1" --log warn --cluster "$grpc" &
		agents[$1]+=" $!"
	done
}
stop_agents() { kill ${agents[$1]} && wait ${agents[$1]} && agents[$1]=; }
for server in a b; do
	echo address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state,user_context >"$dir/${server}4.csv"
	echo address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,fqdn_fwd,fqdn_rev,hostname,hwaddr,state,user_context,hwtype,hwaddr_source >"$dir/${server}6.csv"
	row $server 21 4294967295
	start_agents $server
done
mkdir -p "$to"
"$binary" archive --file "$to/history.db" --keep 36500d --name stored --cluster "$grpc" &
archive=$! begin=$(date +%s)

# The archive gives verdicts only while every source has agents, so this comes before all pushes. It counts in real seconds.
sleep 5
for host in 22 23 24 25; do row "a b" $host 7200; done
sleep 8
row "a b" 22 0
sleep 8
row "a b" 22 7200 32
sleep 5

push kea <<'END'
{"change":"link","link":"lan","prefixes":["2001:db8:1000::/64","2001:db8:8000::/40"],"relays":["2001:db8:1000::ff"],"names":["7"]}
{"change":"link","link":"gone","prefixes":["2001:db8:2000::/64"]}
{"address":"2001:db8:1000::1","duid":"000300010200000000a1","iaid":1,"valid":4294967295,"link":"7","sender":"2001:db8::1","options":[{"code":39,"data":"000161"}],"relays":[{"link":"2001:db8:1000::ff","peer":"fe80::1","interface_id":"65746837","remote_id":"32473:6f6c74","relay_id":"00030001020000000001"},{"link":"::","peer":"fe80::2","interface_id":"706f727431"}]}
{"prefix":"2001:db8:8000::/56","duid":"000300010200000000a1","iaid":2,"preferred":3600,"valid":4294967295,"link":"7"}
{"address":"2001:db8:1000::2","duid":"000300010200000000a2","iaid":1,"valid":4294967295,"temporary":true}
{"address":"2001:db8:3000::3","duid":"000300010200000000a3","iaid":1,"valid":4294967295,"age_seconds":60}
{"address":"2001:db8:1000::4","duid":"000300010200000000a4","iaid":1,"valid":7200}
{"address":"2001:db8:1000::5","duid":"000300010200000000a5","iaid":1,"valid":7200}
{"address":"2001:db8:1000::6","duid":"000300010200000000a6","iaid":1,"valid":7200}
{"address":"2001:db8:1000::7","duid":"000300010200000000a7","iaid":1,"valid":1}
{"address":"2001:db8:1000::8","duid":"000300010200000000a8","iaid":1,"valid":4294967295,"relays":[{"link":"2001:db8:1000::ff","peer":"fe80::1","interface_id":"31"}]}
{"change":"end","address":"2001:db8:1000::4","duid":"000300010200000000a4","iaid":1,"reason":"released"}
{"change":"end","address":"2001:db8:1000::5","reason":"declined"}
{"change":"remove-link","link":"gone"}
END
push isc <<'END'
{"address":"2001:db8:1000::b1","duid":"000300010200000000b1","iaid":1,"valid":4294967295}
{"address":"2001:db8:1000::b2","duid":"000300010200000000b2","iaid":1,"valid":7200}
END
push isc --resync --links <<<'{"address":"2001:db8:1000::b1","duid":"000300010200000000b1","iaid":1,"valid":4294967295}' # sweeps the other
push kea4 <<'END'
{"change":"link","link":"vlan7","prefixes":["198.51.100.0/24"],"pools":["198.51.100.10-198.51.100.99"]}
{"address":"198.51.100.10","mac":"02:00:5e:00:53:01","valid":4294967295,"circuit_id":"text:ge-0/0/7","remote_id":"02005e0053ff","relay_id":"00030001020000000001"}
{"address":"198.51.100.11","mac":"02:00:5e:00:53:02","client_id":"0102005e005302","valid":4294967295,"host_name":"cpe","vendor_class":"docsis3.1"}
{"address":"198.51.100.12","client_id":"text:only-an-id","valid":4294967295}
{"address":"198.51.100.13","mac":"02:00:5e:00:53:04","valid":3600}
{"address":"198.51.100.14","mac":"02:00:5e:00:53:05","valid":1}
{"change":"end","address":"198.51.100.13","mac":"02:00:5e:00:53:04","reason":"released"}
END
"$binary" policy get --cluster "$grpc" | grep '^version:' >"$dir/policy.yaml"
cat >>"$dir/policy.yaml" <<'END'
sensitive_options: [79]
requestors:
  - {name: access, prefixes: ["2001:db8:ffff::/48", 192.0.2.0/24], relayed: allow}
  - {name: bng-1, names: [bng-1.example.net], relay_data: always, max_connections: 16}
  - name: partner
    prefixes: ["2001:db8:eeee::1/128"]
    query_types: [relay-id, link-address]
    restricted: {links: ["2001:db8:1000::/64"], relay_ids: ["00030001020000000001"]}
    rate: 5
END
"$binary" policy apply "$dir/policy.yaml" --cluster "$grpc"
"$binary" tls ca --days 36500 --dir "$dir/tls" # the revocation of a certificate that has expired may be dropped
"$binary" tls requestor bng-2.example.net --days 36000 --dir "$dir/tls"
"$binary" tls revoke "$dir/tls/bng-2.example.net.pem" --cluster "$grpc"
checkpoint 1
"$binary" snapshot save "$dir/first" --cluster "$grpc"

# The client moves behind another port, a lease is deleted, a source is forgotten, a link changes and takes its leases along, and a full
# statement has begun that never ends.
push kea <<'END'
{"address":"2001:db8:1000::8","duid":"000300010200000000a8","iaid":1,"valid":4294967295,"relays":[{"link":"2001:db8:1000::ff","peer":"fe80::1","interface_id":"32"}]}
{"change":"end","address":"2001:db8:1000::6","duid":"000300010200000000a6","iaid":1,"reason":"deleted"}
END
push old <<<'{"address":"2001:db8:1000::d1","duid":"000300010200000000d1","iaid":1,"valid":4294967295}'
"$binary" sources forget old --all --cluster "$grpc"
push kea <<<'{"change":"link","link":"lan","prefixes":["2001:db8:1000::/64","2001:db8:3000::/64"],"pools":["2001:db8:8000::/40"],"relays":["2001:db8:1000::ff"],"names":["7"]}'
push isc <<'END' || [ $? = 3 ]
{"change":"begin"}
{"address":"2001:db8:1000::b3","duid":"000300010200000000b3","iaid":1,"valid":4294967295}
END
push kea4 <<<'{"address":"198.51.100.10","mac":"02:00:5e:00:53:01","valid":4294967295,"circuit_id":"text:ge-0/0/8"}'
"$binary" relays add bng-7 2001:db8:ffff::7 --relay-id 00:03:00:01:02:00:5e:00:53:07 --cluster "$grpc"
"$binary" tls revoke operator/lost --cluster "$grpc"

# One server deletes a lease, the two give one address to different clients, a resync lacks a lease, leases become overdue, and one
# server is declared dead. One goes into maintenance, and a source is retired.
row b 23 0
row a 26 7200
row b 26 7200 36
sleep 1
stop_agents b
sed -i /:53:24,/d "$dir"/b[46].csv
start_agents b
row "a b" 27 4
sleep 2
stop_agents a
stop_agents b
until "$binary" sources --cluster "$grpc" | grep overdue; do sleep 0.1; done
"$binary" sources forget pair4 --agent b --keep-leases --cluster "$grpc"
"$binary" sources maintenance pair6 b --cluster "$grpc"
push retired <<<'{"address":"2001:db8:1000::e1","duid":"000300010200000000e1","iaid":1,"valid":4294967295}'
"$binary" sources retire retired --cluster "$grpc"
checkpoint 2
kill $archive && wait $archive
end=$(date +%s)
ask() { echo "$*" && { TZ=UTC "$binary" history --json --file "$to/history.db" "$@" || [ $? -ge 3 ]; }; }
{
	for key in 203.0.113.22 2001:db8:9022::1; do for after in -9 9 17 21; do ask $key --at $((begin + after)); done; done
	for key in 203.0.113.{23,26,27} 198.51.100.10 2001:db8:1000::8 02:00:5e:00:53:22 00:03:00:01:02:00:00:00:00:a1 ge-0/0/7; do ask $key --until "$end"; done
} >"$to/history.txt"
rm -f "$to"/history.db{-wal,-shm,.lock}

# After an outage the log and the snapshot say which sources are awaited.
kill -KILL "$(sed -nE 's/.*"pid": ([0-9]+).*/\1/p' "$dir/cluster.json")"
while curl -so /dev/null "$http/readyz"; do sleep 0.1; done
"$binary" server --config "$dir/node1.yaml" 2>"$dir/restarted.log" &
node=$!
until grep 'the cluster has had no leader' "$dir/restarted.log"; do sleep 0.1; done
"$binary" snapshot save "$to/snapshot" --cluster "$grpc"
"$binary" bindings --json --cluster "$grpc" | grep '"valid":4294967295' | sort >"$to/bindings.json"
"$binary" sources --json --cluster "$grpc" | grep -oE '"name":"[^"]*"|"epoch":"[^"]*","sequence":[0-9]+' | paste -d, - - | sed 's/.*/{&}/' >"$to/sources.json"
"$binary" policy get --json --cluster "$grpc" >"$to/policy.json"
"$binary" tls revoked --json --cluster "$grpc" >"$to/revoked.json"
kill -KILL $node # it would save another snapshot
cp -r "$dir/node1" "$to/data"

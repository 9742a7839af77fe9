package systemtest

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
)

// TestKubernetes follows docs/containers.md on a real Kubernetes. While Kea grants leases and a relay asks for them, all machines are replaced
// in several orders. Then all volumes of the nodes are lost, and a backup of the CronJob is restored.
func TestKubernetes(t *testing.T) {
	if os.Getenv("LEASEHOLD_KUBERNETES") == "" {
		t.Skip("needs the servers of Kubernetes: make kubernetes")
	}
	k := startKubernetes(t)
	k.install()
	relay := startKubernetesRelay(k)
	relay.awaitNewLease("installed")
	k.requireLeases(relay)
	for _, order := range []string{"2 1 0", "0 1 2", "1 0 2", "leader second"} {
		if order == "leader second" { // then the election needs a node whose new address DNS may not give yet
			order = k.run(`kubectl exec leasehold-0 -- leasehold status --json |
				jq -r '.nodes[] | select(.state == "leader").name[-1:] | tonumber | "\((. + 1) % 3) \(.) \((. + 2) % 3)"'`)
		}
		before, begin := k.readIDs(), time.Now()
		for pod := range strings.FieldsSeq(order) {
			k.run(drainMachine+"\nkubectl delete pvc data-$1; kubectl uncordon $machine", "leasehold-"+pod)
		}
		k.run("kubectl rollout status statefulset/leasehold")
		relay.awaitNewLease(fmt.Sprintf("replaced %s in %v", order, time.Since(begin).Round(time.Second)))
		k.requireLeases(relay)
		if after := k.readIDs(); len(after) != 4 || after[0] != before[0] || slices.ContainsFunc(after[1:], func(id string) bool { return slices.Contains(before, id) }) {
			t.Fatalf("want the same cluster with three new nodes: had %v, have %v", before, after)
		}
	}
	k.restoreBackup()
	relay.awaitNewLease("restored")
	relay.stop()
	k.requireLeases(relay)
	k.checkOtherPods()
	k.checkMetrics()
}

// TestKubernetesLastPod: two of three machines are off the network. A router that has both services gets its leases from the third.
func TestKubernetesLastPod(t *testing.T) {
	if os.Getenv("LEASEHOLD_KUBERNETES") == "" {
		t.Skip("needs the servers of Kubernetes: make kubernetes")
	}
	k := startKubernetes(t)
	k.run(k.findBlock("tls cluster-ca"))
	k.pushOnce()
	k.await("leasehold query $1 --server $(kubectl get pods -l app.kubernetes.io/name=leasehold --field-selector spec.nodeName=m3 -o 'jsonpath={..podIPs[1].ip}')", pushedOnce)
	k.run("ip link set m1 down; ip link set m2 down")
	// A balancer finds the last machine by the service's health check.
	k.await(`curl -fsS http://192.0.2.3:$(kubectl get service leasehold-fallback -o 'jsonpath={.spec.healthCheckNodePort}')`)
	k.run("for i in 1 3; do ip route replace 2001:db8:547::$i via 2001:db8:ffff::3; done")
	k.await("kubectl wait pods -l app.kubernetes.io/name=leasehold --field-selector spec.nodeName=m3 --for condition=ready=false")
	const gets = `out=$(leasehold query $1 --partial --rounds 1 --server $2 2>&1) || :; echo "$out"; `
	k.await(gets+`[[ $out != *"address $1"* ]]`, pushedOnce, "2001:db8:547::1")
	k.await(gets+`[[ $out == *"address $1"* && $out == *"partial answer"* ]]`, pushedOnce, "2001:db8:547::1,2001:db8:547::3")
	k.await("leasehold query $1 --udp --server 2001:db8:547::3", pushedOnce)
}

// drainMachine empties the machine of the pod $1. It takes the first moment that the budget allows; kubectl drain alone tries only each 5 s.
const drainMachine = `
machine=$(kubectl get pod $1 -o 'jsonpath={.spec.nodeName}')
kubectl cordon $machine
until kubectl create --raw /api/v1/namespaces/default/pods/$1/eviction -f - 2>/dev/null \
	<<<'{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "'$1'"}}'; do sleep 0.2; done
kubectl drain $machine`

const keaInPod = `{"Dhcp4": {"interfaces-config": {"interfaces": ["eth0"], "dhcp-socket-type": "udp"}, "valid-lifetime": 7200, "store-extended-info": true,
	"lease-database": {"type": "memfile", "name": "/var/lib/kea/kea-leases4.csv", "lfc-interval": 0},
	"subnet4": [{"id": 1, "subnet": "100.64.0.0/16", "relay": {"ip-addresses": ["192.0.2.254"]}, "pools": [{"pool": "100.64.128.0/17"}]}]}}`

// pushedOnce is a lease that no agent sends again, so only the cluster or a backup can have kept it.
const pushedOnce = "2001:db8:1000::1"

func (k *kubernetes) install() {
	k.run(k.findBlock("tls cluster-ca"))
	k.run(k.findBlock("tls feeder"))
	k.run(`sed -i 's/^# leasequery/leasequery/; s|prefixes: \[|&192.0.2.254/32, |' leasehold.yaml
		kubectl create configmap kea --from-literal "kea-dhcp4.conf=$1"`, keaInPod)
	k.addComponents("dhcpv4|kea-agent|backup")
	k.pushOnce()
	k.await("kubectl exec kea-0 -c leasehold-feed -- leasehold doctor")
}

func (k *kubernetes) pushOnce() {
	k.run(`leasehold tls feeder once --dir cluster-tls; cd cluster-tls
		leasehold feed push --source once --cluster 198.51.100.2 --cluster-cert once.pem --cluster-key once.key --cluster-ca cluster-ca.pem <<<$1`,
		`{"address":"`+pushedOnce+`","duid":"00:03:00:01:02:00:00:00:00:01","iaid":1,"valid":7200}`)
}

func (k *kubernetes) addComponents(names string) {
	k.run(`sed -Ei "/$1/s/# - /- /" kustomization.yaml; kubectl apply -k .; kubectl get statefulset,deployment -o name | xargs -n 1 kubectl rollout status`, names)
}

// readIDs returns the id of the cluster, and then those of its nodes.
func (k *kubernetes) readIDs() []string {
	return strings.Fields(k.run("kubectl exec leasehold-0 -- leasehold status --json | jq -r '.cluster_id, .nodes[].id'"))
}

// requireLeases wants every lease from the service and from each node, and nothing critical from doctor in its pod.
func (k *kubernetes) requireLeases(relay *kubernetesRelay) {
	k.t.Helper()
	granted := relay.listGranted()
	k.await("leasehold query $1 --server 2001:db8:547::1; leasehold query $1 --udp --server 2001:db8:547::1", pushedOnce)
	k.await("leasehold query 100.64.255.250 --server 198.51.100.1 2>&1 | grep UNASSIGNED || ((PIPESTATUS[1] == 0))")
	for server := range strings.FieldsSeq("198.51.100.1 " + k.run("kubectl get pods -l app.kubernetes.io/name=leasehold -o 'jsonpath={..podIP}'")) {
		active := strings.Fields(k.run(`leasehold query all -4 --json --server $1 | jq -r 'select(.state == "active").address'`, server))
		for _, a := range granted {
			if !slices.Contains(active, a.String()) {
				k.t.Fatalf("%s does not have the lease of %v", server, a)
			}
		}
	}
	k.t.Log(k.run("for i in 0 1 2; do kubectl exec leasehold-$i -- leasehold doctor; done"))
}

func (k *kubernetes) restoreBackup() {
	before := k.readIDs()[0]
	saved := k.run("kubectl create job now --from cronjob/leasehold-backup; kubectl wait job/now --for condition=complete --timeout 5m; kubectl logs job/now")
	name := regexp.MustCompile(`leasehold-\w+-\w+Z`).FindString(saved)
	listed, _ := k.try("kubectl scale statefulset leasehold --replicas=0; ./offline leasehold-0 snapshot restore /backups") // the list is in an error
	if name == "" || !strings.Contains(listed, name) {
		k.t.Errorf("the job says:\n%s\nand the list of backups is:\n%s", saved, listed)
	}
	k.t.Log(k.run("BACKUP=$1\n"+k.findBlock("snapshot restore"), name))
	k.run("kubectl rollout status statefulset/leasehold")
	if k.readIDs()[0] == before {
		k.t.Error("the old cluster is still there")
	}
}

// checkOtherPods tries the archive, the web page, and the command that the image recommends when it has no configuration.
func (k *kubernetes) checkOtherPods() {
	k.run(`sed -i s/DURATION/1d/ components/archive/statefulset.yaml; cd cluster-tls; openssl rand -hex 16 >token
		openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=page -addext subjectAltName=DNS:page -keyout page.key -out page.pem
		kubectl run dev --image registry.example.net/leasehold:v1.2.3 -- dev`)
	k.addComponents("archive|ui")
	k.await("kubectl exec leasehold-archive-0 -- leasehold history $1", pushedOnce)
	k.await(`at=$(kubectl get endpointslices -l kubernetes.io/service-name=leasehold-ui -o 'jsonpath={..addresses[0]}')
		curl -fsSL --cacert cluster-tls/page.pem --resolve page:8547:$at --user alice:$(<cluster-tls/token) https://page:8547 | grep leasehold-2`)
	k.await("kubectl exec dev -- leasehold status")
	k.run("kubectl delete pod dev")
}

// checkMetrics runs Prometheus with the jobs of the page. The dashboard must count a pod that is Pending, which is no target.
func (k *kubernetes) checkMetrics() {
	jobs := strings.ReplaceAll(clitest.ReadExample(k.t, "prometheus/kubernetes.yml"), "role: pod", "role: pod, kubeconfig_file: "+k.dir+"/kubeconfig")
	k.run(`cd cluster-tls; echo "$1" >prometheus.yml
		prometheus --config.file prometheus.yml --storage.tsdb.path data --web.listen-address 127.0.0.1:9090 &>prometheus.log &`, "global: {scrape_interval: 3s}\n"+jobs)
	const gives = `promtool query instant http://127.0.0.1:9090 "$1" | grep "=> $2 "`
	queries := dashboardQueries(k.t)
	unready := queries[slices.IndexFunc(queries, func(q string) bool { return strings.Contains(q, "members_not_ready") })]
	unready = strings.ReplaceAll(unready, "$cluster", "default")
	k.await(gives, `sum(up{job="leasehold", cluster="default"})`, "3")
	k.await(gives, `leasehold_feed_ready{job="leasehold-feed", cluster="default", instance="kea-0"}`, "1")
	k.await(gives, unready, "0")
	k.run(drainMachine, "leasehold-1")
	k.await(gives, `count(up{job="leasehold"})`, "2")
	k.await(gives, unready, "1")
}

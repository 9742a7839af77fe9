package diagnose

import (
	"fmt"
	"time"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func backupRules() []Rule {
	return []Rule{{
		ID: "backup-old", About: Node, Severity: Warning, Alert: time.Hour, Find: backupOld,
		Means:    "Backups are set up on a node, and its newest verified one is two periods old, or none has worked yet.",
		Effect:   "If all nodes are lost, the leases, the policy and the revocations can only be restored as they were then.",
		Cure:     "Look on that node why the timer makes no backups. To do without them there, disable it, and remove backup.json from the data directory.",
		Commands: []string{"systemctl status leasehold-backup.timer leasehold-backup", "systemctl restart leasehold-backup"},
	}}
}

func backupOld(o *adminv1.Overview) (out []*Finding) {
	for _, n := range o.GetFacts() {
		b := n.GetBackup()
		if b == nil || b.AgeMs != nil && b.GetAgeMs() <= 2*b.GetEveryMs() {
			continue
		}
		f := &Finding{Subject: n.GetName(), Title: "no backup has worked on " + n.GetName() + " yet", Evidence: "the last attempt failed: " + b.GetError()}
		if b.AgeMs != nil {
			f.Title = fmt.Sprintf("the newest backup of %s is %s old", n.GetName(), Span(milliseconds(b.GetAgeMs())))
		}
		if b.GetError() == "" {
			f.Evidence = fmt.Sprintf("%s says that one is due every %s, and none was attempted since", b.GetRecord(), Span(milliseconds(b.GetEveryMs())))
		}
		out = append(out, f)
	}
	return out
}

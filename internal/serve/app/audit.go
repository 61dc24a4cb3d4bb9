package app

import (
	"time"

	"github.com/talos-manager/talos-manager/internal/manage/audit"
)

// AuditSettings say where the audit log is passed on to. They are settings, so that no administrator can switch it off.
type AuditSettings struct {
	Webhook, Syslog string // "" for none
}

func (p *settingsParser) parseAudit() AuditSettings {
	s := AuditSettings{Webhook: p.values["audit-webhook"], Syslog: p.values["audit-syslog"]}
	if _, err := audit.NewWebhook(s.Webhook, nil); s.Webhook != "" && err != nil {
		p.fail("audit-webhook", "%v", err)
	}
	if _, err := audit.NewSyslog(s.Syslog, nil, nil); s.Syslog != "" && err != nil {
		p.fail("audit-syslog", "%v", err)
	}
	return s
}

func (a *App) newAuditForwarder(o Options) *audit.Forwarder {
	f := &audit.Forwarder{Store: a.Store, Log: a.log, Now: time.Now}
	if r, err := audit.NewWebhook(a.Settings.Audit.Webhook, newTransport(o.Dial)); err == nil { // only an empty setting fails here
		f.Receivers = append(f.Receivers, r)
	}
	if r, err := audit.NewSyslog(a.Settings.Audit.Syslog, o.Dial, nil); err == nil {
		f.Receivers = append(f.Receivers, r)
	}
	return f
}

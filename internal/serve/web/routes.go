// Package web serves the pages. They are rendered on the server, work without JavaScript, and update live with it. This file
// lists every route with its action in the table of package rights: that of the REST route that does the same.
//
// Package page holds what all pages share, and packages progress and records hold views that several areas use. Each area
// (servers, clusters, actions, backups, configs, installs, orders, operations, settings, home) is its own package, with one file for each
// page's loader and handlers and a template beside it.
//
// The pages make no decisions about records or servers; manage, operation and reconcile do. They contain no inline scripts or
// styles and load nothing from other origins. Unauthenticated users see only the login page.
package web

import (
	"maps"
	"net/http"

	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/actions"
	"github.com/talos-manager/talos-manager/internal/serve/web/backups"
	"github.com/talos-manager/talos-manager/internal/serve/web/clusters"
	"github.com/talos-manager/talos-manager/internal/serve/web/configs"
	"github.com/talos-manager/talos-manager/internal/serve/web/home"
	"github.com/talos-manager/talos-manager/internal/serve/web/installs"
	"github.com/talos-manager/talos-manager/internal/serve/web/operations"
	"github.com/talos-manager/talos-manager/internal/serve/web/orders"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
	"github.com/talos-manager/talos-manager/internal/serve/web/servers"
	"github.com/talos-manager/talos-manager/internal/serve/web/settings"
)

// Aliases for callers of Routes.
type (
	Deps        = records.Deps
	AppSettings = records.AppSettings
)

type site struct {
	*records.Site
	home     *home.Site
	servers  *servers.Site
	clusters *clusters.Site
	backups  *backups.Site
	configs  *configs.Site
	installs *installs.Site
	orders   *orders.Site
	ops      *operations.Site
	settings *settings.Site
	verbs    *actions.Site
}

func newSite(deps Deps) *site {
	r := records.New(deps)
	ops := progress.New(r.Site, deps.Operations, deps.InstallOps)
	return &site{
		Site: r, home: home.New(r, ops), servers: servers.New(r, ops), clusters: clusters.New(r, ops), configs: configs.New(r),
		installs: installs.New(r, ops), ops: operations.New(r, ops), settings: settings.New(r), verbs: actions.New(r),
		backups: backups.New(r, deps.RestoreTests), orders: orders.New(r),
	}
}

// Routes registers the pages on mux. They handle every path that no other surface does.
func Routes(mux *http.ServeMux, deps Deps) {
	s := newSite(deps)
	private := http.NewServeMux()
	for path, route := range s.pages() {
		s.HandlePage(private, path, route)
	}
	for pattern, route := range s.actions() {
		s.HandleForm(private, pattern, route)
	}
	mux.Handle("/", deps.Access.RequireAuth(private, s.handleAuthError))
	for route, h := range s.publicRoutes() {
		mux.HandleFunc(route, s.Wrap(h))
	}
}

// pages returns the pages by path. Each page also has an event stream under /live.
func (s *site) pages() map[string]page.PageRoute {
	all := map[string]page.PageRoute{
		"/{$}":       page.Show("open-pages", s.home.Overview),
		"/search":    page.Show("list-servers", s.home.LoadSearchPage),
		"/events":    page.Show("list-events", s.ops.LoadEventsPage),
		"/accounts":  page.Show("list-accounts", s.settings.LoadAccountsPage),
		"/notifiers": page.Show("list-notifiers", s.settings.LoadNotifiersPage),
		"/settings":  page.Show("open-pages", s.settings.LoadSettingsPage),
		"/tokens":    page.Show("list-tokens", s.settings.LoadTokensPage),
		"/failed":    page.Show("open-pages", s.LoadFailurePage),

		"/people":       page.Show("list-people", s.settings.LoadPeoplePage),
		"/people/{ref}": page.Show("show-person", s.settings.LoadPersonPage),
		"/profile":      page.Show("list-sessions", s.settings.LoadProfilePage),

		"/single-sign-on": page.Show("list-groups", s.settings.LoadSignOnPage),

		"/audit":       page.Show("list-audit", s.ops.LoadAuditPage),
		"/audit/{seq}": page.Show("show-audit-entry", s.ops.LoadAuditEntryPage),

		"/servers":                page.Show("list-servers", s.servers.LoadServersPage),
		"/servers/add":            page.Show("add-server", s.installs.LoadAddServerPage),
		"/servers/{ref}":          page.Show("show-server", s.servers.LoadServerPage),
		"/servers/{ref}/config":   page.Show("explain-machine-config", s.servers.LoadMachineConfigPage),
		"/servers/{ref}/disks":    page.Show("show-server", s.servers.LoadDisksPage),
		"/servers/{ref}/services": page.Show("show-node", s.servers.LoadServicesPage),
		"/servers/{ref}/history":  page.Show("list-operations", s.servers.LoadHistoryPage),
		"/servers/{ref}/events":   page.Show("list-events", s.servers.LoadEventsPage),
		"/servers/{ref}/logs":     page.Show("show-node-log", s.servers.LoadServerLogsPage),
		"/logs":                   page.Show("search-logs", s.servers.LoadNodeLogsPage),
		"/mirror":                 page.Show("show-mirror", s.servers.LoadMirrorPage),

		"/install":               page.Show("install-servers", s.installs.LoadServersPage),
		"/install/plan":          page.Show("install-servers", s.installs.LoadPlanPage),
		"/installs":              page.Show("list-operations", s.installs.LoadInstallsPage),
		"/operations":            page.Show("list-operations", s.ops.LoadListPage),
		"/operations/{id}":       page.Show("show-operation", s.ops.LoadOperationPage),
		"/operations/{id}/steps": page.Show("show-operation", s.ops.LoadStepsPage),
		"/run":                   page.Show("list-operations", s.ops.LoadRunPage),

		"/clusters":                   page.Show("list-clusters", s.clusters.LoadListPage),
		"/create-cluster":             page.Show("create-cluster", s.clusters.LoadCreatePage),
		"/create-cluster/secrets":     page.Show("create-cluster", s.clusters.LoadImportSecretsPage),
		"/clusters/adopt":             page.Show("create-cluster", s.clusters.LoadAdoptClusterPage),
		"/clusters/{ref}":             page.Show("show-cluster", s.clusters.LoadOverviewPage),
		"/clusters/{ref}/cost":        page.Show("show-cluster-cost", s.clusters.LoadCostPage),
		"/cost":                       page.Show("list-costs", s.clusters.LoadFleetCostPage),
		"/clusters/{ref}/history":     page.Show("list-events", s.clusters.LoadHistoryPage),
		"/clusters/{ref}/backups":     page.Show("list-backups", s.clusters.LoadBackupsPage),
		"/clusters/{ref}/access":      page.Show("list-access", s.clusters.LoadAccessPage),
		"/clusters/{ref}/settings":    page.Show("show-cluster", s.clusters.LoadSettingsPage),
		"/clusters/{ref}/adopt":       page.Show("adopt-nodes", s.clusters.LoadAdoptNodesPage),
		"/clusters/{ref}/bootstrap":   page.Show("bootstrap-cluster", s.clusters.LoadBootstrapPage),
		"/clusters/{ref}/endpoint":    page.Show("set-cluster-endpoint", s.clusters.LoadEndpointPage),
		"/clusters/{ref}/delete":      page.Show("delete-cluster", s.clusters.LoadDeletePage),
		"/clusters/{ref}/etcd/remove": page.Show("remove-etcd-member", s.clusters.LoadRemoveEtcdMemberPage),

		"/clusters/{ref}/backup":            page.Show("start-routine-operation", s.backups.LoadBackupPage),
		"/clusters/{ref}/backup-plan":       page.Show("set-backup-plan", s.backups.LoadPlanPage),
		"/clusters/{ref}/backup-key":        page.Show("set-backup-plan", s.backups.LoadKeyPage),
		"/clusters/{ref}/restore-backup":    page.Show("take-etcd-snapshot", s.backups.LoadRestoreBackupPage),
		"/clusters/{ref}/restore-test":      page.Show("note-drill", s.backups.LoadRestoreTestPage),
		"/clusters/{ref}/restore-test/last": page.Show("list-drills", s.backups.LoadRestoreRunPage),

		"/configs":                page.Show("list-configs", s.configs.LoadConfigsPage),
		"/configs/{ref}/settings": page.Show("show-config", s.configs.LoadSettingsPage),
		"/recipes":                page.Show("list-recipes", s.configs.LoadRecipesPage),
		"/recipes/{name}":         page.Show("show-recipe", s.configs.LoadRecipePage),
		"/modernise":              page.Show("modernise", s.configs.LoadModernisePage),
		"/schematics":             page.Show("list-schematics", s.configs.LoadSchematicsPage),
		"/schematics/new":         page.Show("create-schematic", s.configs.LoadNewSchematicPage),
		"/schematics/{ref}":       page.Show("show-schematic", s.configs.LoadSchematicPage),
		"/schematics/{ref}/edit":  page.Show("update-schematic", s.configs.LoadEditSchematicPage),
		"/rules":                  page.Show("list-rules", s.configs.LoadRulesPage),
		"/rules/{id}":             page.Show("list-rules", s.configs.LoadRulePage),
		"/rules/{id}/on":          page.Show("update-rule", s.configs.RuleSwitchPage(false)),
		"/rules/{id}/off":         page.Show("update-rule", s.configs.RuleSwitchPage(true)),
	}
	return s.withAreaPages(all)
}

func (s *site) withAreaPages(all map[string]page.PageRoute) map[string]page.PageRoute {
	maps.Copy(all, s.addonPages())
	maps.Copy(all, s.firewallPages())
	maps.Copy(all, s.cloudPages())
	for path, route := range s.verbs.Pages() {
		if _, ok := all[path]; !ok { // a page that an area writes by hand replaces the generated one
			all[path] = route
		}
	}
	maps.Copy(all, s.servers.ActionPages())
	for _, layer := range layerPathPrefixes() {
		for tab, route := range s.layerPages() {
			all[layer+tab] = route
		}
	}
	return all
}

func (s *site) addonPages() map[string]page.PageRoute {
	return map[string]page.PageRoute{
		"/clusters/{ref}/addons":        page.Show("list-addons", s.clusters.LoadAddonsPage),
		"/clusters/{ref}/addons/change": page.Show("change-addon", s.clusters.LoadAddonChangePage),
	}
}

func (s *site) firewallPages() map[string]page.PageRoute {
	return map[string]page.PageRoute{
		"/clusters/{ref}/firewall":     page.Show("show-firewall", s.clusters.LoadFirewallPage),
		"/clusters/{ref}/firewall/on":  page.Show("set-firewall", s.clusters.LoadFirewallFormPage),
		"/clusters/{ref}/firewall/off": page.Show("set-firewall", s.clusters.LoadFirewallOffPage),
	}
}

func (s *site) cloudPages() map[string]page.PageRoute {
	return map[string]page.PageRoute{
		page.CreateServersPath:    page.Show(page.OrderAction, s.orders.LoadCreatePage),
		"/clusters/{ref}/workers": page.Show("set-worker-group", s.orders.LoadGroupPage),
		page.OrdersPath:           page.Show("list-orders", s.orders.LoadListPage),

		"/accounts/{ref}/leftovers/{id}/destroy": page.Show("destroy-leftover", s.settings.LoadDeleteLeftoverPage),
		"/accounts/{ref}/leftovers/{id}/delete":  page.Show("delete-leftover", s.settings.LoadDeleteResourcePage),
	}
}

func (s *site) cloudActions() map[string]page.FormRoute {
	return map[string]page.FormRoute{
		"POST " + page.CreateServersPath: page.Do(page.OrderAction, s.orders.CreateServers),
		"POST /clusters/{ref}/workers":   page.Do("set-worker-group", s.orders.SetGroup),
		"POST /orders/{ref}/drop":        page.Do("drop-order", s.orders.DropOrder),

		"POST /accounts/{ref}/leftovers/{id}/take-over": page.Do("take-over-leftover", s.settings.TakeOverLeftover),
		"POST /accounts/{ref}/leftovers/{id}/destroy":   page.Do("destroy-leftover", s.settings.DeleteLeftover),
		"POST /accounts/{ref}/leftovers/{id}/delete":    page.Do("delete-leftover", s.settings.DeleteResource),
	}
}

// layerPathPrefixes returns the paths of layers. Configs and the layers of clusters, roles and servers all have the same pages.
func layerPathPrefixes() []string { return []string{"/configs/{ref}", "/layers/{scope}/{owner}"} }

func (s *site) layerPages() map[string]page.PageRoute {
	return map[string]page.PageRoute{
		"":           page.Show("show-layer", s.configs.LoadPatchesPage),
		"/edit":      page.Show("show-layer", s.configs.LoadEditorPage),
		"/variables": page.Show("show-layer", s.configs.LoadVariablesPage),
		"/preview":   page.Show("explain-machine-config", s.configs.LoadPreviewPage),
		"/history":   page.Show("list-layer-revisions", s.configs.LoadHistoryPage),
		"/diff":      page.Show("diff-layer", s.configs.LoadDiffPage),
		"/blame":     page.Show("blame-layer", s.configs.LoadBlamePage),
		"/plan":      page.Show("update-layer", s.configs.LoadPlanPage),
	}
}

// actions returns the handlers of forms and downloads, by route.
func (s *site) actions() map[string]page.FormRoute {
	all := map[string]page.FormRoute{"/": page.Do("open-pages", s.NotFound)}
	for _, group := range []map[string]page.FormRoute{s.verbs.Handlers(), s.generalActions(), s.serverListActions(), s.serverActions(), s.installActions(), s.clusterActions(), s.backupActions(), s.configActions(), s.cloudActions()} {
		maps.Copy(all, group)
	}
	for path, target := range movedPages {
		all["GET "+path] = page.Do("open-pages", redirectMoved(target))
	}
	return all
}

// generalActions returns the handlers for search, the overview, accounts and settings.
func (s *site) generalActions() map[string]page.FormRoute {
	return map[string]page.FormRoute{
		"GET /search/hits": page.Do("list-servers", s.home.ServePaletteHits),
		"GET /audit.jsonl": page.Do("export-audit", s.ops.DownloadAudit),
		"GET /running":     page.Do("list-operations", s.ops.ServeDrawer),
		"POST /logout":     page.Do("open-pages", s.logout),

		"POST /guide/account": page.Do("add-account", s.home.AddFirstAccounts),

		"POST /accounts":              page.Do("add-account", s.settings.AddAccount),
		"POST /accounts/{ref}/check":  page.Do("check-account", s.settings.CheckAccount),
		"POST /accounts/{ref}/sync":   page.Do("sync-account", s.settings.SyncAccount),
		"POST /accounts/{ref}/rotate": page.Do("rotate-account", s.settings.RotateCredentials),
		"POST /accounts/{ref}/remove": page.Do("remove-account", s.settings.RemoveAccount),

		"POST /single-sign-on/groups":                   page.Do("set-group", s.settings.SetGroup),
		"POST /single-sign-on/groups/remove":            page.Do("remove-group", s.settings.RemoveGroup),
		"POST /single-sign-on/identities/{ref}/unblock": page.Do("unblock-identity", s.settings.UnblockIdentity),
		"POST /people":                    page.Do("add-person", s.settings.AddPerson),
		"POST /people/admin/disable":      page.Do("disable-admin", s.settings.DisableAdmin),
		"POST /people/{ref}/roles":        page.Do("update-person", s.settings.UpdatePerson),
		"POST /people/{ref}/reset":        page.Do("reset-person", s.settings.ResetPerson),
		"POST /people/{ref}/remove":       page.Do("remove-person", s.settings.RemovePerson),
		"POST /people/{ref}/sessions/end": page.Do("update-person", s.settings.EndPersonSessions),
		"POST /profile/password":          page.Do("change-own-login", s.settings.ChangePassword),
		"POST /profile/factor":            page.Do("change-own-login", s.settings.AddFactor),
		"POST /profile/factor/remove":     page.Do("change-own-login", s.settings.RemoveFactor),
		"POST /profile/sessions/end":      page.Do("end-session", s.settings.EndOwnSession),

		"POST /notifiers":              page.Do("add-notifier", s.settings.AddNotifier),
		"POST /notifiers/{ref}/update": page.Do("update-notifier", s.settings.UpdateNotifier),
		"POST /notifiers/{ref}/test":   page.Do("test-notifier", s.settings.TestNotifier),
		"POST /notifiers/{ref}/remove": page.Do("remove-notifier", s.settings.RemoveNotifier),

		"GET /settings/fleet.yaml":  page.Do("export-fleet", s.settings.DownloadFleet),
		"POST /tokens":              page.Do("create-token", s.settings.CreateToken),
		"POST /tokens/{ref}/renew":  page.Do("renew-token", s.settings.RenewToken),
		"POST /tokens/{ref}/owner":  page.Do("update-token", s.settings.HandOverToken),
		"GET /oauth/authorize":      page.Do("confirm-command-login", s.commandLoginPage),
		"POST /oauth/authorize":     page.Do("confirm-command-login", s.confirmCommandLogin),
		"POST /tokens/{ref}/revoke": page.Do("delete-token", s.settings.RevokeToken),
	}
}

// serverListActions returns the handlers for the server table and its bulk actions.
func (s *site) serverListActions() map[string]page.FormRoute {
	return map[string]page.FormRoute{
		"POST /servers/add":       page.Do("add-server", s.installs.AddServer),
		"POST /servers/add/probe": page.Do("add-server", s.installs.ProbeAddedServer),
		"POST /servers/sync":      page.Do("sync-servers", s.servers.SyncServers),
		"POST /servers/columns":   page.Do("list-servers", s.servers.ChooseColumns),
		"POST /servers/retry":     page.Do("retry-operations", s.servers.RetryServers),

		"GET /servers/install": page.Do("install-servers", s.servers.RedirectToWizard),
		"GET /logs/lines":      page.Do("search-logs", s.servers.ServeLogLines),
	}
}

func (s *site) serverActions() map[string]page.FormRoute {
	return map[string]page.FormRoute{
		"POST /servers/{ref}/assign":   page.Do("assign-server", s.servers.AssignServer),
		"POST /servers/{ref}/adopt":    page.Do("adopt-nodes", s.servers.AdoptServer),
		"POST /servers/{ref}/release":  page.Do("assign-server", s.servers.ReleaseServer),
		"POST /servers/{ref}/price":    page.Do("change-server", s.servers.SetServerPrice),
		"POST /servers/{ref}/rename":   page.Do("change-server", s.servers.RenameServer),
		"POST /servers/{ref}/vswitch":  page.Do("change-server", s.servers.MoveToVSwitch),
		"POST /servers/{ref}/probe":    page.Do("probe-server", s.servers.ProbeServer),
		"POST /servers/{ref}/move":     page.Do("change-server", s.servers.ChangeServerAddress),
		"POST /servers/{ref}/services": page.Do("change-node-service", s.servers.ControlService),
		"POST /servers/{ref}/remove":   page.Do("remove-server", s.servers.RemoveServer),

		"POST /servers/{ref}/rescue":        page.Do("rescue-server", s.servers.RescueServer),
		"POST /servers/{ref}/boot":          page.Do("boot-server", s.servers.LeaveRescue),
		"POST /servers/{ref}/override-uuid": page.Do("change-server", s.servers.OverrideUUID),
		"POST /servers/{ref}/recover-uuid":  page.Do("recover-uuid", s.servers.RecoverUUID),

		"POST /servers/{ref}/config/patch":           page.Do("update-layer", s.servers.SaveOwnPatch),
		"POST /servers/{ref}/config/variable":        page.Do("set-variable", s.servers.SetServerVariable),
		"POST /servers/{ref}/config/variable/remove": page.Do("unset-variable", s.servers.UnsetServerVariable),
		"POST /servers/{ref}/config/publish":         page.Do("publish-layer", s.servers.PublishServerDraft),
		"POST /servers/{ref}/config/discard":         page.Do("discard-layer", s.servers.DiscardServerDraft),
		"POST /servers/{ref}/config/accept":          page.Do("accept-running", s.servers.AcceptRunningConfig),
		"POST /servers/{ref}/machine-config":         page.Do("show-secrets", s.servers.DownloadMachineConfig),
	}
}

// installActions returns the handlers for the wizard and for running or stopped operations.
func (s *site) installActions() map[string]page.FormRoute {
	return map[string]page.FormRoute{
		"POST /install/prepare": page.Do("install-servers", s.installs.PrepareServers),
		"POST /install/read":    page.Do("rescue-server", s.installs.ReadDisks),
		"POST /install/start":   page.Do("install-servers", s.installs.StartInstalls),

		"POST /operations/retry":          page.Do("retry-operations", s.ops.RetryOperations),
		"POST /operations/answer":         page.Do("approve-operations", s.ops.AnswerOperations),
		"POST /operations/{id}/cancel":    page.Do("cancel-operation", s.ops.CancelOperation),
		"POST /operations/{id}/retry":     page.Do("retry-operation", s.ops.RetryOperation),
		"POST /operations/{id}/skip":      page.Do("skip-step", s.ops.SkipStep),
		"POST /operations/{id}/pause":     page.Do("pause-operation", s.ops.PauseRollout),
		"POST /operations/{id}/resume":    page.Do("resume-operation", s.ops.ResumeRollout),
		"POST /operations/{id}/stop":      page.Do("stop-operation", s.ops.StopRollout),
		"POST /operations/{id}/leave-out": page.Do("leave-out", s.ops.LeaveOutNode),
		"POST /operations/{id}/alone":     page.Do("continue-alone", s.ops.ContinueAlone),
		"POST /operations/{id}/answer":    page.Do("approve-operation", s.ops.AnswerOperation),
		"GET /operations/{id}/log.txt":    page.Do("show-operation-log", s.ops.DownloadLog),
	}
}

func (s *site) clusterActions() map[string]page.FormRoute {
	return map[string]page.FormRoute{
		"POST /clusters":                           page.Do("create-cluster", s.clusters.CreateCluster),
		"POST /clusters/adopt":                     page.Do("create-cluster", s.clusters.AdoptCluster),
		"POST /clusters/{ref}/bootstrap":           page.Do("bootstrap-cluster", s.clusters.BootstrapCluster),
		"POST /clusters/{ref}/adopt":               page.Do("adopt-nodes", s.clusters.AdoptNodes),
		"POST /clusters/{ref}/change":              page.Do("update-cluster", s.clusters.ChangeCluster),
		"POST /clusters/{ref}/endpoint":            page.Do("set-cluster-endpoint", s.clusters.ChangeEndpoint),
		"POST /clusters/{ref}/etcd/forfeit":        page.Do("forfeit-etcd", s.clusters.ForfeitEtcdLeadership),
		"POST /clusters/{ref}/etcd/disarm":         page.Do("disarm-etcd", s.clusters.DisarmEtcdAlarms),
		"POST /clusters/{ref}/etcd/remove":         page.Do("remove-etcd-member", s.clusters.RemoveEtcdMember),
		"POST /clusters/{ref}/approval":            page.Do("set-approval", s.clusters.SetApproval),
		"POST /clusters/{ref}/addons/change":       page.Do("change-addon", s.clusters.ChangeAddon),
		"POST /clusters/{ref}/firewall/on":         page.Do("set-firewall", s.clusters.SetFirewall),
		"POST /clusters/{ref}/firewall/off":        page.Do("set-firewall", s.clusters.SwitchFirewallOff),
		"POST /clusters/{ref}/firewall/check":      page.Do("check-firewall", s.clusters.CheckFirewall),
		"POST /clusters/{ref}/gates":               page.Do("set-gate", s.clusters.SetGate),
		"POST /clusters/{ref}/gates/{name}/remove": page.Do("remove-gate", s.clusters.RemoveGate),
		"POST /clusters/{ref}/policy":              page.Do("set-policy", s.clusters.SetPolicy),
		"POST /clusters/{ref}/secrets":             page.Do("replace-cluster-secrets", s.clusters.ReplaceSecrets),
		"POST /clusters/{ref}/login/kubeconfig":    page.Do("issue-certificate", s.clusters.DownloadLoginKubeconfig),
		"POST /clusters/{ref}/talosconfig":         page.Do("give-access", s.clusters.DownloadTalosconfig),
		"POST /clusters/{ref}/kubeconfig":          page.Do("give-access", s.clusters.DownloadKubeconfig),
		"POST /clusters/{ref}/delete":              page.Do("delete-cluster", s.clusters.DeleteCluster),
		"POST /clusters/{ref}/snapshots":           page.Upload("take-etcd-snapshot", s.clusters.UploadSnapshot),
		"GET /clusters/{ref}/snapshots/{id}":       page.Do("get-etcd-snapshot", s.clusters.DownloadSnapshot),
	}
}

func (s *site) backupActions() map[string]page.FormRoute {
	return map[string]page.FormRoute{
		"POST /clusters/{ref}/backup":            page.Do("start-routine-operation", s.backups.BackUp),
		"POST /clusters/{ref}/backup-plan":       page.Do("set-backup-plan", s.backups.ChangePlan),
		"POST /clusters/{ref}/backup-key":        page.Do("set-backup-plan", s.backups.ReplaceKey),
		"POST /clusters/{ref}/backup-key/file":   page.Do("set-backup-plan", s.backups.DownloadKey),
		"POST /clusters/{ref}/restore-backup":    page.Do("take-etcd-snapshot", s.backups.RestoreBackup),
		"POST /clusters/{ref}/restore-test":      page.Do("note-drill", s.backups.StartRestoreTest),
		"POST /clusters/{ref}/checklist/dismiss": page.Do("update-cluster", s.DismissChecklistItem),
	}
}

// configActions returns the handlers for layers, recipes, schematics and rules.
func (s *site) configActions() map[string]page.FormRoute {
	all := map[string]page.FormRoute{
		"POST /configs":              page.Do("create-config", s.configs.CreateConfig),
		"POST /configs/{ref}/rename": page.Do("update-config", s.configs.RenameConfig),
		"POST /configs/{ref}/delete": page.Do("delete-config", s.configs.DeleteConfig),

		"POST /recipes/{name}":          page.Do("apply-recipe", s.configs.UseRecipe),
		"POST /modernise/text":          page.Do("modernise", s.configs.ModernisePasted),
		"POST /modernise/patch":         page.Do("modernise-patch", s.configs.ModernisePatch),
		"POST /schematics":              page.Do("create-schematic", s.configs.CreateSchematic),
		"POST /schematics/{ref}":        page.Do("update-schematic", s.configs.UpdateSchematic),
		"POST /schematics/{ref}/delete": page.Do("delete-schematic", s.configs.DeleteSchematic),
		"POST /rules":                   page.Do("create-rule", s.configs.CreateRule),
		"POST /rules/{id}":              page.Do("update-rule", s.configs.UpdateRule),
		"POST /rules/{id}/delete":       page.Do("delete-rule", s.configs.DeleteRule),
		"POST /rules/{id}/on":           page.Do("update-rule", s.configs.SwitchRule(false)),
		"POST /rules/{id}/off":          page.Do("update-rule", s.configs.SwitchRule(true)),
	}
	for _, layer := range layerPathPrefixes() {
		for suffix, route := range s.layerActions() {
			all["POST "+layer+suffix] = route
		}
	}
	return all
}

// layerActions returns the forms of every layer. Package patches refuses an operator's save unless it is a draft.
func (s *site) layerActions() map[string]page.FormRoute {
	return map[string]page.FormRoute{
		"/plan":     page.Do("update-layer", s.configs.SubmitChange),
		"/edit":     page.Do("update-layer", s.configs.ReturnToEditor),
		"/save":     page.Do("update-layer", s.configs.SaveConfig),
		"/draft":    page.Do("update-layer", s.configs.SaveDraft),
		"/rebase":   page.Do("update-layer", s.configs.RebaseDraft),
		"/discard":  page.Do("discard-layer", s.configs.DiscardDraft),
		"/try":      page.Do("publish-layer", s.configs.TryPatchOnNode), // the node runs the patch
		"/secrets":  page.Do("show-secrets", s.configs.ShowSecrets),
		"/complete": page.Do("complete", s.configs.CompleteConfig),
		"/hover":    page.Do("hover", s.configs.HoverConfig),
		"/check":    page.Do("plan", s.configs.CheckConfig),
	}
}

// publicRoutes returns the only routes that need no login.
func (s *site) publicRoutes() map[string]page.Handler {
	return map[string]page.Handler{
		"GET /login":         s.loginPage,
		"POST /login":        s.login,
		"POST /theme":        s.SetTheme,
		"GET /assets/{file}": s.ServeAsset,
		"GET /favicon.ico":   s.ServeFavicon,

		"GET " + access.SignOnPath:         s.beginSignOn,
		"GET " + access.SignOnCallbackPath: s.finishSignOn,
		"POST " + access.SignOnLogoutPath:  s.logoutByProvider,

		"GET /login/code":               s.codePage,
		"POST /login/code":              s.loginWithCode,
		"GET " + access.InvitationPath:  s.invitationPage,
		"POST " + access.InvitationPath: s.acceptInvitation,
	}
}

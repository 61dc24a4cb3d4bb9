// Package web serves the pages. They are rendered on the server, work without JavaScript, and update live with it. This file
// lists every route. Package page holds what all pages share, and packages progress and records hold views that several areas
// use. Each area (servers, clusters, actions, backups, configs, installs, operations, settings, home) is its own package, with one file
// for each page's loader and handlers and a template beside it.
//
// The pages make no decisions about records or servers; manage, operation and reconcile do. They contain no inline scripts or
// styles and load nothing from other origins. Unauthenticated users see only the login page.
package web

import (
	"maps"
	"net/http"

	"github.com/talos-manager/talos-manager/internal/web/actions"
	"github.com/talos-manager/talos-manager/internal/web/backups"
	"github.com/talos-manager/talos-manager/internal/web/clusters"
	"github.com/talos-manager/talos-manager/internal/web/configs"
	"github.com/talos-manager/talos-manager/internal/web/home"
	"github.com/talos-manager/talos-manager/internal/web/installs"
	"github.com/talos-manager/talos-manager/internal/web/operations"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/progress"
	"github.com/talos-manager/talos-manager/internal/web/records"
	"github.com/talos-manager/talos-manager/internal/web/servers"
	"github.com/talos-manager/talos-manager/internal/web/settings"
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
	ops      *operations.Site
	settings *settings.Site
	verbs    *actions.Site
}

func newSite(deps Deps) *site {
	r := records.New(deps)
	ops := progress.New(r.Site, deps.Operations)
	return &site{
		Site: r, home: home.New(r, ops), servers: servers.New(r, ops), clusters: clusters.New(r, ops), configs: configs.New(r),
		installs: installs.New(r, ops), ops: operations.New(r, ops), settings: settings.New(r), verbs: actions.New(r),
		backups: backups.New(r, deps.RestoreTests),
	}
}

// Routes registers the pages on mux. They handle every path that no other surface does.
func Routes(mux *http.ServeMux, deps Deps) {
	s := newSite(deps)
	private := http.NewServeMux()
	for path, load := range s.pages() {
		s.PageMux.Handle("GET "+path, page.PageRoute{Load: load})
		private.HandleFunc("GET "+path, s.Wrap(s.authorized("list-servers", s.PageHandler(load))))
		private.HandleFunc("GET "+page.LivePrefix+path, s.Wrap(s.authorized("list-servers", s.StreamHandler(load))))
	}
	for route, h := range s.actions() {
		private.HandleFunc(route, s.Wrap(s.authorized("", h)))
	}
	private.HandleFunc("POST /clusters/{ref}/snapshots", s.WrapUpload(s.authorized("take-etcd-snapshot", s.clusters.UploadSnapshot)))
	for route, h := range s.verbs.UploadHandlers() {
		private.HandleFunc(route, s.WrapUpload(s.authorized("", h)))
	}
	mux.Handle("/", deps.Access.RequireAuth(private, s.handleAuthError))
	for route, h := range s.publicRoutes() {
		mux.HandleFunc(route, s.Wrap(h))
	}
}

// authorized returns a handler that runs h if the caller may do the action.
func (s *site) authorized(action string, h page.Handler) page.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		ctx, err := s.Access.Authorize(r, action)
		if err != nil {
			return err
		}
		return h(w, r.WithContext(ctx))
	}
}

// pages returns the page loaders by path. Each page also has an event stream under /live.
func (s *site) pages() map[string]page.Loader {
	all := map[string]page.Loader{
		"/{$}":       s.home.Overview,
		"/search":    s.home.LoadSearchPage,
		"/events":    s.ops.LoadEventsPage,
		"/accounts":  s.settings.LoadAccountsPage,
		"/notifiers": s.settings.LoadNotifiersPage,
		"/settings":  s.settings.LoadSettingsPage,
		"/failed":    s.LoadFailurePage,

		"/servers":                s.servers.LoadServersPage,
		"/servers/add":            s.installs.LoadAddServerPage,
		"/servers/{ref}":          s.servers.LoadServerPage,
		"/servers/{ref}/config":   s.servers.LoadMachineConfigPage,
		"/servers/{ref}/disks":    s.servers.LoadDisksPage,
		"/servers/{ref}/services": s.servers.LoadServicesPage,
		"/servers/{ref}/history":  s.servers.LoadHistoryPage,
		"/servers/{ref}/events":   s.servers.LoadEventsPage,
		"/servers/{ref}/logs":     s.servers.LoadServerLogsPage,
		"/logs":                   s.servers.LoadNodeLogsPage,
		"/mirror":                 s.servers.LoadMirrorPage,

		"/install":               s.installs.LoadServersPage,
		"/install/plan":          s.installs.LoadPlanPage,
		"/installs":              s.installs.LoadInstallsPage,
		"/operations":            s.ops.LoadListPage,
		"/operations/{id}":       s.ops.LoadOperationPage,
		"/operations/{id}/steps": s.ops.LoadStepsPage,
		"/run":                   s.ops.LoadRunPage,

		"/clusters":                   s.clusters.LoadListPage,
		"/clusters/adopt":             s.clusters.LoadAdoptClusterPage,
		"/clusters/{ref}":             s.clusters.LoadOverviewPage,
		"/clusters/{ref}/history":     s.clusters.LoadHistoryPage,
		"/clusters/{ref}/backups":     s.clusters.LoadBackupsPage,
		"/clusters/{ref}/access":      s.clusters.LoadAccessPage,
		"/clusters/{ref}/settings":    s.clusters.LoadSettingsPage,
		"/clusters/{ref}/adopt":       s.clusters.LoadAdoptNodesPage,
		"/clusters/{ref}/bootstrap":   s.clusters.LoadBootstrapPage,
		"/clusters/{ref}/endpoint":    s.clusters.LoadEndpointPage,
		"/clusters/{ref}/delete":      s.clusters.LoadDeletePage,
		"/clusters/{ref}/etcd/remove": s.clusters.LoadRemoveEtcdMemberPage,

		"/clusters/{ref}/backup":            s.backups.LoadBackupPage,
		"/clusters/{ref}/backup-plan":       s.backups.LoadPlanPage,
		"/clusters/{ref}/backup-key":        s.backups.LoadKeyPage,
		"/clusters/{ref}/restore-test":      s.backups.LoadRestoreTestPage,
		"/clusters/{ref}/restore-test/last": s.backups.LoadRestoreRunPage,

		"/configs":                s.configs.LoadConfigsPage,
		"/configs/{ref}/settings": s.configs.LoadSettingsPage,
		"/recipes":                s.configs.LoadRecipesPage,
		"/recipes/{name}":         s.configs.LoadRecipePage,
		"/modernise":              s.configs.LoadModernisePage,
		"/schematics":             s.configs.LoadSchematicsPage,
		"/schematics/new":         s.configs.LoadNewSchematicPage,
		"/schematics/{ref}":       s.configs.LoadSchematicPage,
		"/schematics/{ref}/edit":  s.configs.LoadEditSchematicPage,
		"/rules":                  s.configs.LoadRulesPage,
		"/rules/{id}":             s.configs.LoadRulePage,
		"/rules/{id}/on":          s.configs.RuleSwitchPage(false),
		"/rules/{id}/off":         s.configs.RuleSwitchPage(true),
	}
	for path, load := range s.verbs.Pages() {
		if all[path] == nil { // a page that an area writes by hand replaces the generated one
			all[path] = load
		}
	}
	maps.Copy(all, s.servers.ActionPages())
	for _, layer := range layerPathPrefixes() {
		for tab, load := range s.layerPages() {
			all[layer+tab] = load
		}
	}
	return all
}

// layerPathPrefixes returns the paths of layers. Configs and the layers of clusters, roles and servers all have the same pages.
func layerPathPrefixes() []string { return []string{"/configs/{ref}", "/layers/{scope}/{owner}"} }

func (s *site) layerPages() map[string]page.Loader {
	return map[string]page.Loader{
		"":           s.configs.LoadPatchesPage,
		"/edit":      s.configs.LoadEditorPage,
		"/variables": s.configs.LoadVariablesPage,
		"/preview":   s.configs.LoadPreviewPage,
		"/history":   s.configs.LoadHistoryPage,
		"/diff":      s.configs.LoadDiffPage,
		"/blame":     s.configs.LoadBlamePage,
		"/plan":      s.configs.LoadPlanPage,
	}
}

// actions returns the handlers of forms and downloads, by route.
func (s *site) actions() map[string]page.Handler {
	all := map[string]page.Handler{"/": s.NotFound}
	for _, group := range []map[string]page.Handler{s.verbs.Handlers(), s.generalActions(), s.serverListActions(), s.serverActions(), s.installActions(), s.clusterActions(), s.backupActions(), s.configActions()} {
		maps.Copy(all, group)
	}
	for path, target := range movedPages {
		all["GET "+path] = redirectMoved(target)
	}
	return all
}

// generalActions returns the handlers for search, the overview, accounts and settings.
func (s *site) generalActions() map[string]page.Handler {
	return map[string]page.Handler{
		"GET /search/hits": s.home.ServePaletteHits,
		"GET /running":     s.ops.ServeDrawer,
		"POST /logout":     s.logout,

		"POST /guide/account": s.home.AddFirstAccounts,

		"POST /accounts":              s.settings.AddAccount,
		"POST /accounts/{ref}/check":  s.settings.CheckAccount,
		"POST /accounts/{ref}/sync":   s.settings.SyncAccount,
		"POST /accounts/{ref}/rotate": s.settings.RotateCredentials,
		"POST /accounts/{ref}/remove": s.settings.RemoveAccount,

		"POST /notifiers":              s.settings.AddNotifier,
		"POST /notifiers/{ref}/update": s.settings.UpdateNotifier,
		"POST /notifiers/{ref}/test":   s.settings.TestNotifier,
		"POST /notifiers/{ref}/remove": s.settings.RemoveNotifier,

		"GET /settings/fleet.yaml":           s.settings.DownloadFleet,
		"POST /settings/tokens":              s.settings.CreateToken,
		"POST /settings/tokens/{ref}/revoke": s.settings.RevokeToken,
	}
}

// serverListActions returns the handlers for the server table and its bulk actions.
func (s *site) serverListActions() map[string]page.Handler {
	return map[string]page.Handler{
		"POST /servers/add":       s.installs.AddServer,
		"POST /servers/add/probe": s.installs.ProbeAddedServer,
		"POST /servers/sync":      s.servers.SyncServers,
		"POST /servers/columns":   s.servers.ChooseColumns,
		"POST /servers/retry":     s.servers.RetryServers,

		"GET /servers/install": s.servers.RedirectToWizard,
		"GET /logs/lines":      s.servers.ServeLogLines,
	}
}

func (s *site) serverActions() map[string]page.Handler {
	return map[string]page.Handler{
		"POST /servers/{ref}/assign":   s.servers.AssignServer,
		"POST /servers/{ref}/adopt":    s.servers.AdoptServer,
		"POST /servers/{ref}/release":  s.servers.ReleaseServer,
		"POST /servers/{ref}/rename":   s.servers.RenameServer,
		"POST /servers/{ref}/vswitch":  s.servers.MoveToVSwitch,
		"POST /servers/{ref}/probe":    s.servers.ProbeServer,
		"POST /servers/{ref}/move":     s.servers.ChangeServerAddress,
		"POST /servers/{ref}/services": s.servers.ControlService,
		"POST /servers/{ref}/remove":   s.servers.RemoveServer,

		"POST /servers/{ref}/rescue":        s.servers.RescueServer,
		"POST /servers/{ref}/boot":          s.servers.LeaveRescue,
		"POST /servers/{ref}/override-uuid": s.servers.OverrideUUID,
		"POST /servers/{ref}/recover-uuid":  s.servers.RecoverUUID,

		"POST /servers/{ref}/config/patch":           s.servers.SaveOwnPatch,
		"POST /servers/{ref}/config/variable":        s.servers.SetServerVariable,
		"POST /servers/{ref}/config/variable/remove": s.servers.UnsetServerVariable,
		"POST /servers/{ref}/config/publish":         s.servers.PublishServerDraft,
		"POST /servers/{ref}/config/discard":         s.servers.DiscardServerDraft,
		"POST /servers/{ref}/config/accept":          s.servers.AcceptRunningConfig,
		"POST /servers/{ref}/machine-config":         s.servers.DownloadMachineConfig,
	}
}

// installActions returns the handlers for the wizard and for running or stopped operations.
func (s *site) installActions() map[string]page.Handler {
	return map[string]page.Handler{
		"POST /install/prepare": s.installs.PrepareServers,
		"POST /install/read":    s.installs.ReadDisks,
		"POST /install/start":   s.installs.StartInstalls,

		"POST /operations/retry":          s.ops.RetryOperations,
		"POST /operations/answer":         s.ops.AnswerOperations,
		"POST /operations/{id}/cancel":    s.ops.CancelOperation,
		"POST /operations/{id}/retry":     s.ops.RetryOperation,
		"POST /operations/{id}/skip":      s.ops.SkipStep,
		"POST /operations/{id}/pause":     s.ops.PauseRollout,
		"POST /operations/{id}/resume":    s.ops.ResumeRollout,
		"POST /operations/{id}/stop":      s.ops.StopRollout,
		"POST /operations/{id}/leave-out": s.ops.LeaveOutNode,
		"POST /operations/{id}/answer":    s.ops.AnswerOperation,
		"GET /operations/{id}/log.txt":    s.ops.DownloadLog,
	}
}

func (s *site) clusterActions() map[string]page.Handler {
	return map[string]page.Handler{
		"POST /clusters":                           s.clusters.CreateCluster,
		"POST /clusters/adopt":                     s.clusters.AdoptCluster,
		"POST /clusters/{ref}/bootstrap":           s.clusters.BootstrapCluster,
		"POST /clusters/{ref}/adopt":               s.clusters.AdoptNodes,
		"POST /clusters/{ref}/change":              s.clusters.ChangeCluster,
		"POST /clusters/{ref}/endpoint":            s.clusters.ChangeEndpoint,
		"POST /clusters/{ref}/etcd/forfeit":        s.clusters.ForfeitEtcdLeadership,
		"POST /clusters/{ref}/etcd/disarm":         s.clusters.DisarmEtcdAlarms,
		"POST /clusters/{ref}/etcd/remove":         s.clusters.RemoveEtcdMember,
		"POST /clusters/{ref}/gates":               s.clusters.SetGate,
		"POST /clusters/{ref}/gates/{name}/remove": s.clusters.RemoveGate,
		"POST /clusters/{ref}/policy":              s.clusters.SetPolicy,
		"POST /clusters/{ref}/secrets":             s.clusters.ReplaceSecrets,
		"POST /clusters/{ref}/talosconfig":         s.clusters.DownloadTalosconfig,
		"POST /clusters/{ref}/kubeconfig":          s.clusters.DownloadKubeconfig,
		"POST /clusters/{ref}/delete":              s.clusters.DeleteCluster,
		"GET /clusters/{ref}/snapshots/{id}":       s.clusters.DownloadSnapshot,
	}
}

func (s *site) backupActions() map[string]page.Handler {
	return map[string]page.Handler{
		"POST /clusters/{ref}/backup":            s.backups.BackUp,
		"POST /clusters/{ref}/backup-plan":       s.backups.ChangePlan,
		"POST /clusters/{ref}/backup-key":        s.backups.ReplaceKey,
		"POST /clusters/{ref}/backup-key/file":   s.backups.DownloadKey,
		"POST /clusters/{ref}/restore-test":      s.backups.StartRestoreTest,
		"POST /clusters/{ref}/checklist/dismiss": s.DismissChecklistItem,
	}
}

// configActions returns the handlers for layers, recipes, schematics and rules.
func (s *site) configActions() map[string]page.Handler {
	all := map[string]page.Handler{
		"POST /configs":              s.configs.CreateConfig,
		"POST /configs/{ref}/rename": s.configs.RenameConfig,
		"POST /configs/{ref}/delete": s.configs.DeleteConfig,

		"POST /recipes/{name}":          s.configs.UseRecipe,
		"POST /modernise/text":          s.configs.ModernisePasted,
		"POST /modernise/patch":         s.configs.ModernisePatch,
		"POST /schematics":              s.configs.CreateSchematic,
		"POST /schematics/{ref}":        s.configs.UpdateSchematic,
		"POST /schematics/{ref}/delete": s.configs.DeleteSchematic,
		"POST /rules":                   s.configs.CreateRule,
		"POST /rules/{id}":              s.configs.UpdateRule,
		"POST /rules/{id}/delete":       s.configs.DeleteRule,
		"POST /rules/{id}/on":           s.configs.SwitchRule(false),
		"POST /rules/{id}/off":          s.configs.SwitchRule(true),
	}
	for _, layer := range layerPathPrefixes() {
		for suffix, h := range map[string]page.Handler{
			"/plan": s.configs.SubmitChange, "/save": s.configs.SaveConfig, "/draft": s.configs.SaveDraft, "/try": s.configs.TryPatchOnNode, "/edit": s.configs.ReturnToEditor, "/secrets": s.configs.ShowSecrets,
			"/discard": s.configs.DiscardDraft, "/rebase": s.configs.RebaseDraft, "/complete": s.configs.CompleteConfig, "/hover": s.configs.HoverConfig, "/check": s.configs.CheckConfig,
		} {
			all["POST "+layer+suffix] = h
		}
	}
	return all
}

// publicRoutes returns the only routes that need no login.
func (s *site) publicRoutes() map[string]page.Handler {
	return map[string]page.Handler{
		"GET /login":         s.loginPage,
		"POST /login":        s.login,
		"POST /theme":        s.SetTheme,
		"GET /assets/{file}": s.ServeAsset,
		"GET /favicon.ico":   s.ServeFavicon,
	}
}

package page

import (
	"context"
	"slices"
	"strings"
)

// Tab is a link in a TabBar. Path follows the bar's base address.
type Tab struct{ Path, Name string }

// tabsOfSection returns the tabs above the page at address. A layer has tabs of its own, so its pages get no second row.
func tabsOfSection(section, address string) []Tab {
	switch {
	case section == "/settings":
		return []Tab{{"/settings", "General"}, {"/accounts", "Providers"}, {"/notifiers", "Alert channels"}, {"/people", "Users"}, {"/tokens", "API tokens"}, {"/single-sign-on", "Single sign-on"}, {"/audit", "Audit log"}}
	case section == "/configs" && !strings.HasPrefix(address, "/configs/") && !strings.HasPrefix(address, "/layers/"):
		return []Tab{{"/configs", "Configs"}, {"/recipes", "Recipes"}, {"/schematics", "Schematics"}, {"/rules", "Rules"}, {"/modernise", "Migrate patches"}}
	}
	return nil
}

// openTabs removes the tabs that the viewer may not open.
func openTabs(ctx context.Context, tabs []Tab) []Tab {
	return slices.DeleteFunc(tabs, func(t Tab) bool { return !MayOpen(ctx, t.Path) })
}

// findTab returns the path of the tab that contains the page at address, or "".
func findTab(tabs []Tab, address string) string {
	for _, t := range tabs {
		if strings.HasPrefix(address, t.Path) {
			return t.Path
		}
	}
	return ""
}

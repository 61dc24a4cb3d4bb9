package page

import "strings"

type tab struct{ Href, Name string }

// tabsOfSection returns the tabs above the page at address. A layer has tabs of its own, so its pages get no second row.
func tabsOfSection(section, address string) []tab {
	switch {
	case section == "/settings":
		return []tab{{"/settings", "General"}, {"/accounts", "Accounts"}, {"/notifiers", "Alert channels"}}
	case section == "/configs" && !strings.HasPrefix(address, "/configs/") && !strings.HasPrefix(address, "/layers/"):
		return []tab{{"/configs", "Configs"}, {"/recipes", "Recipes"}, {"/schematics", "Schematics"}, {"/rules", "Rules"}, {"/modernise", "Update old patches"}}
	}
	return nil
}

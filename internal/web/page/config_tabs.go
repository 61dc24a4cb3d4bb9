package page

import "strings"

type tab struct{ Href, Name string }

func configTabs() []tab {
	return []tab{{"/configs", "Configs"}, {"/recipes", "Recipes"}, {"/schematics", "Schematics"}, {"/rules", "Rules"}, {"/modernise", "Update old patches"}}
}

// activeConfigTab returns the href of the tab that contains address, by default "/configs".
func activeConfigTab(address string) string {
	for _, t := range configTabs() {
		if strings.HasPrefix(address, t.Href) {
			return t.Href
		}
	}
	return "/configs"
}

package page

import (
	"context"
	"slices"
)

// FrameData holds the data for the layout around a page's content.
type FrameData struct {
	Title    string
	Section  string
	Crumbs   []Crumb
	Actor    string // "" if not logged in, which hides the sidebar
	Version  string
	Theme    string // light, dark or ""
	Address  string // URL of this page
	Stream   string // URL of the live updates; "" if none
	Badge    Badge
	Assets   Assets
	Export   string    // see View.exportName
	Commands []Command // CLI and REST equivalents
	Scripts  []string  // URLs of page-specific scripts
}

// Section is an entry of the sidebar. Pressing g and then Key opens it.
type Section struct {
	Name string `json:"Name"`
	Href string `json:"Href"`
	Icon string `json:"Icon"`
	Key  string `json:"Key"`
}

func Sections() []Section {
	return []Section{
		{"Overview", "/", "overview", "h"},
		{"Servers", "/servers", "server", "s"},
		{"Clusters", "/clusters", "cluster", "c"},
		{"Configs", "/configs", "config", "p"},
		{"Operations", "/operations", "operation", "o"},
		{"Settings", "/settings", "settings", "t"},
	}
}

// openSections returns the sections that the viewer may open.
func openSections(ctx context.Context) []Section {
	return slices.DeleteFunc(Sections(), func(s Section) bool { return !MayOpen(ctx, s.Href) })
}

// shortcut is a keyboard shortcut. Spaces separate the keys of a sequence.
type shortcut struct{ Keys, Description string }

func shortcuts(ctx context.Context) []shortcut {
	all := []shortcut{
		{"/", "Search or run a command (also Ctrl K)"},
		{"j", "Next row"},
		{"k", "Previous row"},
		{"x", "Select the row; with Shift, a range"},
		{"Enter", "Open the row"},
		{"m", "Row actions"},
		{"f", "Filter the table"},
		{"r", "Active operations"},
		{"?", "Keyboard shortcuts"},
	}
	for _, s := range openSections(ctx) {
		all = append(all, shortcut{"g " + s.Key, "Go to " + s.Name})
	}
	return all
}

type themeChoice struct{ Value, Name string }

func themeChoices() []themeChoice {
	return []themeChoice{{"", "System"}, {"light", "Light"}, {"dark", "Dark"}}
}

package page

// FrameData is what every page shows around its content.
type FrameData struct {
	Title   string
	Section string
	Crumbs  []Crumb
	Actor   string // "": nobody is known; no rail is shown
	Version string
	Theme   string // light, dark or ""
	Address string // of this page
	Stream  string // where its changes are heard, "" for nowhere
	Running Running
	Assets  Assets
	Sheet   bool      // the page's table can be exported
	Same    []Command // what does the same from a shell
	Scripts []string  // addresses of those that only this page loads
}

// Section is an entry of the rail. After g, its key leads there.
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

// shortcut is keys and what they do. Keys that follow each other are words apart.
type shortcut struct{ Keys, Does string }

func shortcuts() []shortcut {
	all := []shortcut{
		{"/", "Search, or type what to do; also Ctrl K"},
		{"j", "Next row"},
		{"k", "Previous row"},
		{"x", "Select the row; with Shift, all rows between"},
		{"Enter", "Open the row"},
		{"m", "Menu of the row"},
		{"f", "Filter the table"},
		{"r", "What is running"},
		{"?", "These keys"},
	}
	for _, s := range Sections() {
		all = append(all, shortcut{"g " + s.Key, "To " + s.Name})
	}
	return all
}

// themeChoice is what the switch offers: the other scheme, or the system's.
type themeChoice struct{ Value, Name string }

func themeChoices() []themeChoice {
	return []themeChoice{{"", "System"}, {"light", "Light"}, {"dark", "Dark"}}
}

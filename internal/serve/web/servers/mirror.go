package servers

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// maxImageRows limits the images on the page. The CLI lists all.
const maxImageRows = 300

// mirrorData is the view model of the registry mirror page.
type mirrorData struct {
	client.MirrorStatus
	Disabled bool
}

func (s *Site) LoadMirrorPage(*http.Request) (page.View, error) {
	d := mirrorData{Disabled: s.Mirror == nil}
	if s.Mirror != nil {
		d.MirrorStatus = s.Mirror.Status()
	}
	return page.View{
		Title: "Registry cache", Section: "/servers", Crumbs: []page.Crumb{{Name: "Servers", Href: "/servers"}}, Address: "/mirror",
		Body:  func([]fleet.LogLine) templ.Component { return mirrorPage(d) },
		Parts: []page.Part{page.NewPart("mirror", d, mirrorView)}, ReloadOn: page.MatchTables(), RefreshInterval: 5 * time.Second,
		Sheet: func() (page.Sheet, error) {
			out := page.Sheet{Name: "images", Columns: []string{"image", "tags", "given", "fetched", "last", "lacked"}}
			for _, i := range d.Images {
				out.Rows = append(out.Rows, []string{
					i.Name, strings.Join(i.Tags, " "), strconv.FormatInt(i.Given, 10), strconv.FormatInt(i.Fetched, 10),
					i.Last.UTC().Format(time.RFC3339), i.Lacked,
				})
			}
			return out, nil
		},
		Commands: []page.Command{{Label: "List the cached images", CLI: "registry-cache status", API: "GET /api/v1/mirror"}},
	}, nil
}

// visibleImages returns the images to list and the number omitted.
func (d mirrorData) visibleImages() (images []client.MirrorImage, more int) {
	n := min(maxImageRows, len(d.Images))
	return d.Images[:n], len(d.Images) - n
}

// rejectedClientsNotice warns about clients that the mirror rejects.
func (d mirrorData) rejectedClientsNotice() page.Notice {
	clients := d.Strangers[0].Address
	if more := len(d.Strangers) - 1; more > 0 {
		clients += " and " + strconv.Itoa(more) + " more"
	}
	return page.Notice{Tone: page.Attention, Text: "Denied image pulls from " + clients + ": no known node has this address", Hint: "If these are your nodes, add their CIDR to the `mirror-from` setting."}
}

// trafficSummary describes the disk usage and the bytes served and fetched.
func (d mirrorData) trafficSummary() string {
	text := fleet.FormatBytes(d.Bytes) + " of " + fleet.FormatBytes(d.MaxBytes) + " on disk"
	if d.Given > 0 {
		text += ". Nodes pulled " + fleet.FormatBytes(d.Given) + "; " + fleet.FormatBytes(d.Fetched) + " came from registries"
	}
	return text + "."
}

func formatTags(i client.MirrorImage) string {
	text := strings.Join(i.Tags[:min(3, len(i.Tags))], ", ")
	if more := len(i.Tags) - 3; more > 0 {
		text += " and " + strconv.Itoa(more) + " more"
	}
	return text
}

package page

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// Notice is what a page says above its content: that something was done, or why it was not.
type Notice struct {
	Tone  Tone   `json:"Tone"`
	Text  string `json:"Text"`
	Hint  string `json:"Hint"`
	More  Option `json:"More,omitzero"`   // a link after the text: where it leads, its words
	Field string `json:"Field,omitempty"` // id of the form's field that it is about; "" if it is about none, or nobody knows
	Way   string `json:"Way,omitempty"`   // a field of the refused form with which it would work

	Ways   []fleet.Remedy        `json:"Ways,omitempty"`   // on, as Hint has them
	Places []fleet.PatchLocation `json:"Places,omitempty"` // in patches, that Text names
}

// ByForm takes out of errors what looks like a secret, of this program or not: passwords in URLs, private keys.
var ByForm = &diff.Redactor{}

func NoticeOf(err error) Notice {
	err = ByForm.Error(err)
	advice := fleet.AdviceOf(err)
	return Notice{Tone: Broken, Text: Upper(err.Error()), Hint: advice.Text, Way: fleet.SuggestedFieldOf(err), Ways: advice.Remedies, Places: fleet.LocationsOf(err)}
}

type (
	noticeKey struct{}
	TypedKey  struct{}
)

func withNotice(ctx context.Context, n Notice) context.Context {
	return context.WithValue(ctx, noticeKey{}, n)
}

func NoticeFrom(ctx context.Context) (Notice, bool) {
	n, there := ctx.Value(noticeKey{}).(Notice)
	return n, there
}

// withTyped keeps what was typed into a refused form, for its fields to show again.
func withTyped(ctx context.Context, form url.Values) context.Context {
	return context.WithValue(ctx, TypedKey{}, form)
}

// Typed is what a field of a form shows: what was typed when it was refused just now, else what it stands at.
func Typed(ctx context.Context, form, field, standing string) string {
	if values, there := ctx.Value(TypedKey{}).(url.Values); there && values.Get("form") == form {
		return values.Get(field)
	}
	return standing
}

// Refused says whether this form was refused just now.
func Refused(ctx context.Context, form string) bool {
	values, there := ctx.Value(TypedKey{}).(url.Values)
	return there && values.Get("form") == form
}

// flashCookie carries one sentence over a redirect.
const flashCookie = "said"

func SetFlash(w http.ResponseWriter, r *http.Request, text string) {
	http.SetCookie(w, &http.Cookie{
		Name: flashCookie, Value: base64.RawURLEncoding.EncodeToString([]byte(text)), Path: "/", MaxAge: 60,
		HttpOnly: true, SameSite: http.SameSiteLaxMode,
	})
}

func TakeFlash(w http.ResponseWriter, r *http.Request) string {
	c, err := r.Cookie(flashCookie)
	if err != nil {
		return ""
	}
	http.SetCookie(w, &http.Cookie{Name: flashCookie, Path: "/", MaxAge: -1, HttpOnly: true, SameSite: http.SameSiteLaxMode})
	text, err := base64.RawURLEncoding.DecodeString(c.Value)
	if err != nil {
		return ""
	}
	return string(text)
}

// errNotTyped is how Insist refuses.
var errNotTyped = errors.New("its name was not typed")

// Insist refuses what loses something until its name was typed.
func Insist(r *http.Request, what, name string) error {
	if r.PostFormValue("confirm") == name {
		return nil
	}
	return fleet.Errorf(fleet.Invalid, "%s: %w", what, errNotTyped).WithHint("type %s into the field to go on", name)
}

// Refusals says why some servers were refused, and how many were not.
func Refusals(problems []error, said string, done int) error {
	const most = 5
	var words []string
	for _, p := range problems[:min(most, len(problems))] {
		words = append(words, p.Error())
	}
	if more := len(problems) - most; more > 0 {
		words = append(words, fmt.Sprintf("and %d more", more))
	}
	text := strings.Join(words, "; ")
	if done > 0 {
		text = said + Count(done, "server") + "; " + Count(len(problems), "server") + " refused: " + text
	}
	return fleet.Errorf(fleet.KindOf(problems[0]), "%s", text).WithHint("%s", fleet.AdviceOf(problems[0]))
}

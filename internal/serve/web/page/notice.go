package page

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// Notice is a success or error message above a page's content.
type Notice struct {
	Tone          Tone   `json:"Tone"`
	Text          string `json:"Text"`
	Hint          string `json:"Hint"`
	Link          Option `json:"More,omitzero"`   // optional link after the text
	Field         string `json:"Field,omitempty"` // id of the form field it concerns; "" if none or unknown
	OverrideField string `json:"Way,omitempty"`   // form field that would make the rejected form succeed

	Choices   []Option              `json:"Choices,omitempty"` // links to the servers that a name in Text means
	Remedies  []fleet.Remedy        `json:"Ways,omitempty"`    // the remedies that Hint mentions
	Locations []fleet.PatchLocation `json:"Places,omitempty"`  // the patch locations that Text mentions
}

// PatternRedactor removes anything that looks like a secret from errors, such as passwords in URLs and private keys. It also
// catches secrets that the manager does not know.
var PatternRedactor = &diff.Redactor{}

func ErrorNotice(err error) Notice {
	err = PatternRedactor.Error(err)
	advice := fleet.AdviceOf(err)
	return Notice{Tone: Broken, Text: fleet.Capitalize(err.Error()), Hint: advice.Text, OverrideField: fleet.SuggestedFieldOf(err), Remedies: advice.Remedies, Locations: fleet.LocationsOf(err)}
}

type (
	noticeKey    struct{}
	FormInputKey struct{}
)

func withNotice(ctx context.Context, n Notice) context.Context {
	return context.WithValue(ctx, noticeKey{}, n)
}

func NoticeFrom(ctx context.Context) (Notice, bool) {
	n, ok := ctx.Value(noticeKey{}).(Notice)
	return n, ok
}

// withFormInput stores the input of a rejected form, so that its fields can show it again.
func withFormInput(ctx context.Context, form url.Values) context.Context {
	return context.WithValue(ctx, FormInputKey{}, form)
}

// FieldValue returns the field's input if its form was just rejected, and current otherwise.
func FieldValue(ctx context.Context, form, field, current string) string {
	if values, ok := ctx.Value(FormInputKey{}).(url.Values); ok && values.Get("form") == form {
		return values.Get(field)
	}
	return current
}

// WasRejected reports whether the named form was just rejected.
func WasRejected(ctx context.Context, form string) bool {
	values, ok := ctx.Value(FormInputKey{}).(url.Values)
	return ok && values.Get("form") == form
}

// flashCookie carries a message across a redirect.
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

var errNotConfirmed = errors.New("confirmation required")

// CheckConfirmation returns an error unless the user typed name into the form's confirm field. It guards destructive actions.
func CheckConfirmation(r *http.Request, what, name string) error {
	if r.PostFormValue("confirm") == name {
		return nil
	}
	return fleet.Errorf(fleet.Invalid, "%s: %w", what, errNotConfirmed).WithHint("type %s to confirm", name)
}

// SummarizeRejections combines the errors of a bulk action into one, which also counts the servers that succeeded. problems must
// not be empty.
func SummarizeRejections(problems []error, donePrefix string, done int) error {
	const maxListed = 5
	words := lists.Map(problems[:min(maxListed, len(problems))], error.Error)
	if more := len(problems) - maxListed; more > 0 {
		words = append(words, fmt.Sprintf("and %d more", more))
	}
	text := strings.Join(words, "; ")
	if done > 0 {
		text = donePrefix + fleet.FormatCount(done, "server") + "; " + fleet.FormatCount(len(problems), "server") + " refused: " + text
	}
	return fleet.Errorf(fleet.KindOf(problems[0]), "%s", text).WithHint("%s", fleet.AdviceOf(problems[0]))
}

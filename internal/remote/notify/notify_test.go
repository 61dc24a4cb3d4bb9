package notify

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"mime"
	"net"
	"net/http"
	"net/http/httptest"
	netmail "net/mail"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

var noon = time.Date(2027, 1, 31, 12, 0, 0, 0, time.UTC)

func sampleMessage() Message {
	return Message{
		Begun: []fleet.Notice{
			{Key: "operation/1", Subject: "db-1", Text: "The install of db-1 stopped. No space left <on device> & more.", Page: "/operations/1", Since: noon},
			{
				Key: "trouble/1", Subject: "prod", Headline: "prod is down", Text: "cp-2 and cp-3 have been off since 12:00 UTC.",
				Remedy: "Switch both on", Command: "talos-manager server power cp-2 cp-3 on", Page: "/clusters/prod", Urgent: true, Since: noon,
			},
		},
		Resolved: []fleet.Notice{{Key: "trouble/2", Subject: "test", Text: "w-1 has been off since 11:00 UTC.", Since: noon.Add(-time.Hour), Until: noon}},
	}
}

const (
	outage   = "prod is down: cp-2 and cp-3 have been off since 12:00 UTC."
	wantText = outage + ` Switch both on: https://tm.example.com/clusters/prod
The install of db-1 stopped. No space left <on device> & more.
Resolved after 1 h: test: w-1 has been off since 11:00 UTC.

https://tm.example.com/`
)

func TestAMessageHasALineForEachCause(t *testing.T) {
	m := sampleMessage()
	one := Message{Begun: m.Begun[1:]}
	for _, tc := range []struct{ got, want string }{
		{m.plainText("https://tm.example.com", math.MaxInt), wantText},
		{one.plainText("https://tm.example.com", math.MaxInt), outage + " Switch both on: https://tm.example.com/clusters/prod"},
		{one.plainText("", math.MaxInt), outage + " Switch both on: talos-manager server power cp-2 cp-3 on"},
		{slackText(one, "https://tm.example.com"), outage + " <https://tm.example.com/clusters/prod|Switch both on>"},
		{m.Title(), "2 alerts. " + outage},
		{one.Title(), outage},
		{Message{Resolved: m.Resolved}.Title(), "Resolved: test: w-1 has been off since 11:00 UTC."},
		{Message{Test: true}.Title(), "Talos Manager test alert"},
	} {
		if tc.got != tc.want {
			t.Errorf("got\n%s\nwant\n%s", tc.got, tc.want)
		}
	}
}

// Discord responds with 400 to more than 2,000 characters. ntfy turns more than 4,096 bytes into a file.
func TestAMessageIsCutToWhatItsReceiverTakes(t *testing.T) {
	got := ""
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body struct{ Text, Message, Title string }
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
			t.Error(err)
		}
		if got = body.Text + body.Message; utf8.RuneCountInString(body.Text) > 2000 || len(body.Message) > 4096 || len(body.Title) > 250 || !utf8.ValidString(got) {
			w.WriteHeader(http.StatusBadRequest)
		}
	}))
	defer s.Close()
	sender := &Sender{Client: s.Client(), URL: "https://tm.example.com"}
	for _, of := range []struct {
		why    string
		number int
		text   string
	}{
		{"many things", 300, "its certificate has ended"},
		{"long texts", 12, strings.Repeat("kein Gerät <übrig> ", 20)},
		{"one that is too long alone", 3, strings.Repeat("größer ", 2000)},
		{"without a space", 2, strings.Repeat("ä", 9000)},
	} {
		var m Message
		for i := range of.number {
			m.Begun = append(m.Begun, fleet.Notice{Key: fmt.Sprint(i), Subject: fmt.Sprint("cluster-", i), Text: fmt.Sprint(i, ": ", of.text), Since: noon})
		}
		for _, kind := range []fleet.NotifierKind{fleet.Slack, fleet.Ntfy} {
			if err := sender.Send(t.Context(), fleet.Notifier{Name: "ops", Kind: kind, Address: s.URL + "/x"}, m); err != nil {
				t.Errorf("%s, %s: %v", of.why, kind, err)
			}
			shown, more := strings.Count(got, "cluster-"), 0
			if i := strings.Index(got, "\nAnd "); i >= 0 {
				fmt.Sscanf(got[i:], "\nAnd %d more.", &more)
			}
			if shown == 0 || shown+more != of.number || kind == fleet.Slack && !strings.HasSuffix(got, "|Open Talos Manager>") {
				t.Errorf("%s, %s: %d are shown, and %d more:\n%s", of.why, kind, shown, more, got)
			}
		}
	}
}

func TestChatsGetTheirOwnForms(t *testing.T) {
	var got map[string]any
	var path, login string
	status := http.StatusOK
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got, path = nil, r.URL.Path
		_, login, _ = r.BasicAuth()
		if err := json.NewDecoder(r.Body).Decode(&got); err != nil {
			t.Error(err)
		}
		w.WriteHeader(status)
	}))
	defer s.Close()
	sender := &Sender{Client: s.Client(), URL: "https://tm.example.com"}
	send := func(kind fleet.NotifierKind, address string) error {
		return sender.Send(t.Context(), fleet.Notifier{Name: "ops", Kind: kind, Address: address}, sampleMessage())
	}

	if err := send(fleet.Slack, s.URL+"/services/T/B/x"); err != nil {
		t.Fatal(err)
	}
	if text := got["text"].(string); !strings.Contains(text, "No space left &lt;on device&gt; &amp; more") || !strings.HasSuffix(text, "<https://tm.example.com/|Open Talos Manager>") {
		t.Errorf("Slack got %q", text)
	}

	if err := send(fleet.Ntfy, strings.Replace(s.URL, "://", "://:tk_secret@", 1)+"/alerts"); err != nil {
		t.Fatal(err)
	}
	if path != "/" || login != "tk_secret" || got["topic"] != "alerts" || got["priority"] != 5.0 || got["message"] != wantText || got["click"] != "https://tm.example.com/" {
		t.Errorf("ntfy got %v at %s", got, path)
	}

	if err := send(fleet.Webhook, s.URL+"/hook"); err != nil {
		t.Fatal(err)
	}
	items := got["items"].([]any)
	if first := items[0].(map[string]any); len(items) != 3 || items[1].(map[string]any)["remedy"] != "Switch both on" || got["urgent"] != true || first["id"] != "operation/1" || first["url"] != "https://tm.example.com/operations/1" || first["state"] != "begun" {
		t.Errorf("the webhook got %v", got)
	}

	status = http.StatusNotFound
	if err := send(fleet.Slack, s.URL+"/services/T/B/secret"); err == nil || !strings.Contains(err.Error(), "returned 404") || strings.Contains(err.Error(), "secret") {
		t.Errorf("a chat that is gone: %v", err)
	}
	s.Close()
	if err := send(fleet.Slack, s.URL+"/services/T/B/secret"); err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("nobody is there: %v", err)
	}
}

// mailbox is a mail server that stores what it receives.
type mailbox struct {
	to   []string
	text string
}

func (m *mailbox) NewSession(*smtp.Conn) (smtp.Session, error) { return m, nil }
func (m *mailbox) Reset()                                      {}
func (m *mailbox) Logout() error                               { return nil }
func (m *mailbox) Mail(string, *smtp.MailOptions) error        { return nil }
func (m *mailbox) AuthMechanisms() []string                    { return []string{sasl.Plain} }
func (m *mailbox) Rcpt(to string, _ *smtp.RcptOptions) error {
	m.to = append(m.to, to)
	return nil
}

func (m *mailbox) Auth(string) (sasl.Server, error) {
	return sasl.NewPlainServer(func(_, user, password string) error {
		if user != "me" || password != "secret" {
			return errors.New("wrong password")
		}
		return nil
	}), nil
}

func (m *mailbox) Data(r io.Reader) error {
	text, err := io.ReadAll(r)
	m.text = string(text)
	return err
}

func TestEmailArrives(t *testing.T) {
	box := &mailbox{}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := smtp.NewServer(box)
	server.Domain, server.AllowInsecureAuth = "localhost", true
	go server.Serve(l)
	defer server.Close()

	mail, err := ParseMail("smtp://"+l.Addr().String(), "Talos Manager <tm@example.com>")
	if err != nil {
		t.Fatal(err)
	}
	to := fleet.Notifier{Name: "people", Kind: fleet.Email, Address: "anna@example.com, Ben <ben@example.com>"}
	if err := (&Sender{Mail: mail}).Send(t.Context(), to, sampleMessage()); err != nil {
		t.Fatal(err)
	}
	came, err := netmail.ReadMessage(strings.NewReader(box.text))
	if err != nil {
		t.Fatal(err)
	}
	subject, err := new(mime.WordDecoder).DecodeHeader(came.Header.Get("Subject"))
	if strings.Join(box.to, " ") != "anna@example.com ben@example.com" || err != nil || subject != sampleMessage().Title() || !strings.Contains(box.text, outage) {
		t.Errorf("to %v came %q\n%s", box.to, subject, box.text)
	}

	// A password is sent only over TLS.
	mail.Server = "smtp://me:secret@" + l.Addr().String()
	if err := (&Sender{Mail: mail}).Send(t.Context(), to, sampleMessage()); err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("a password in clear: %v", err)
	}
	if err := (&Sender{}).Send(t.Context(), to, sampleMessage()); err == nil || !strings.Contains(err.Error(), "MAIL_SERVER") {
		t.Errorf("without a server: %v", err)
	}
}

func TestParseMailValidatesTheSettings(t *testing.T) {
	for server, good := range map[string]bool{"": true, "smtp://me:pass@mail.example.com:587": true, "smtps://mail.example.com": true, "mail.example.com": false, "http://x": false} {
		if _, err := ParseMail(server, "a@example.com"); (err == nil) != good {
			t.Errorf("%q: %v", server, err)
		}
	}
	if _, err := ParseMail("smtp://mail.example.com", ""); err == nil {
		t.Error("e-mail from nobody")
	}
}

func TestChatMessagesCannotMentionOrDisguiseLinks(t *testing.T) {
	m := Message{Resolved: []fleet.Notice{{Text: "@everyone _@channel_ [urgent](https://example.com) <!here>"}}}
	got := slackText(m, "")
	for _, markup := range []string{"@everyone", "@channel", "](", "<!"} {
		if strings.Contains(got, markup) || !strings.Contains(got, "urgent") {
			t.Errorf("checking for %s: %q", markup, got)
		}
	}
}

package notify

import (
	"context"
	"fmt"
	"net"
	netmail "net/mail"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/wneessen/go-mail"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Mail holds the SMTP settings.
type Mail struct {
	Server string // smtp://USER:PASSWORD@HOST:587, or smtps:// for implicit TLS; "" disables e-mail
	From   string
	Dial   func(ctx context.Context, network, addr string) (net.Conn, error) // nil uses the system's network
}

// ParseMail validates the mail server's URL and the sender address.
func ParseMail(server, from string) (Mail, error) {
	m := Mail{Server: server, From: from}
	if server == "" {
		return m, nil
	}
	u, err := url.Parse(server)
	if err != nil || u.Scheme != "smtp" && u.Scheme != "smtps" || u.Hostname() == "" {
		return m, fmt.Errorf("expected smtp://USER:PASSWORD@HOST:587")
	}
	if _, err := netmail.ParseAddress(from); err != nil {
		return m, fmt.Errorf("mail-from is not a valid sender address: %q", from)
	}
	return m, nil
}

func (m Mail) send(ctx context.Context, to, subject, text string) error {
	if m.Server == "" {
		return fleet.Errorf(fleet.Conflict, "cannot send email: the mail-server setting (MAIL_SERVER) is not set").WithHint("start the manager with MAIL_SERVER=smtp://USER:PASSWORD@HOST:587 and MAIL_FROM")
	}
	u, err := url.Parse(m.Server)
	if err != nil {
		return err
	}
	message := mail.NewMsg()
	if err := message.From(m.From); err != nil {
		return err
	}
	recipients, err := netmail.ParseAddressList(to)
	if err != nil {
		return err
	}
	message.ToMailAddress(recipients...)
	message.Subject(subject)
	message.SetDate()
	_, domain, _ := strings.Cut(strings.Trim(message.GetFrom()[0].Address, "<>"), "@")
	message.SetMessageIDWithValue(fleet.NewID() + "@" + domain)
	message.SetUserAgent("talos-manager")
	message.SetBodyString(mail.TypeTextPlain, text+"\n")

	// Use STARTTLS if the server offers it. go-mail sends a password only over TLS.
	options := []mail.Option{mail.WithTimeout(30 * time.Second), mail.WithTLSPortPolicy(mail.TLSOpportunistic)}
	if u.Scheme == "smtps" {
		options = append(options, mail.WithSSL(), mail.WithPort(465))
	}
	if port, err := strconv.Atoi(u.Port()); err == nil {
		options = append(options, mail.WithPort(port))
	}
	if u.User != nil {
		password, _ := u.User.Password()
		options = append(options, mail.WithSMTPAuth(mail.SMTPAuthAutoDiscover), mail.WithUsername(u.User.Username()), mail.WithPassword(password))
	}
	if m.Dial != nil {
		options = append(options, mail.WithDialContextFunc(m.Dial))
	}
	client, err := mail.NewClient(u.Hostname(), options...)
	if err != nil {
		return err
	}
	return client.DialAndSendWithContext(ctx, message)
}

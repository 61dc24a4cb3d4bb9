package api

import (
	"encoding/json"
	"net/http"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
)

const maxLoginBodySize = 4 << 10

// loginAnswer is the answer of OAuth's token endpoint (RFC 6749, sections 5.1 and 5.2).
type loginAnswer struct {
	AccessToken string `json:"access_token,omitempty"`
	TokenType   string `json:"token_type,omitempty"`
	ExpiresIn   int    `json:"expires_in,omitempty"`
	Error       string `json:"error,omitempty"`
	Description string `json:"error_description,omitempty"`
}

// finishCommandLogin exchanges the code of a confirmed login for a token. It needs no other credentials.
func (a *api) finishCommandLogin(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxLoginBodySize)
	status, answer := a.exchangeCode(r)
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(answer) // the command has gone
}

func (a *api) exchangeCode(r *http.Request) (status int, _ loginAnswer) {
	if err := r.ParseForm(); err != nil {
		return http.StatusBadRequest, loginAnswer{Error: "invalid_request", Description: "the body must be a form of at most 4 KiB"}
	}
	if r.PostForm.Get("grant_type") != "authorization_code" {
		return http.StatusBadRequest, loginAnswer{Error: "unsupported_grant_type"}
	}

	t, text, err := a.Access.FinishCommandLogin(r, r.PostForm.Get("code"), r.PostForm.Get("code_verifier"))
	if err == nil {
		return http.StatusOK, loginAnswer{AccessToken: text, TokenType: "Bearer", ExpiresIn: int(t.ExpiresAt.Sub(t.CreatedAt).Seconds())}
	}
	if status := httpd.StatusForKind(fleet.KindOf(err)); status >= http.StatusInternalServerError {
		a.Log.Error("CLI login", "error", err)
		return status, loginAnswer{Error: "server_error", Description: "the manager could not complete the login; see its log"}
	}
	return http.StatusBadRequest, loginAnswer{Error: "invalid_grant", Description: err.Error()}
}

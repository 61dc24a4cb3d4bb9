package page

import (
	"net/http"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ReadNewPassword returns the password in the inputs of NewPasswordFields.
func ReadNewPassword(r *http.Request) (string, error) {
	password := r.PostFormValue("new-password")
	if password != r.PostFormValue("repeated-password") {
		return "", fleet.Errorf(fleet.Invalid, "the passwords do not match").WithHint("enter the same password in both fields")
	}
	return password, nil
}

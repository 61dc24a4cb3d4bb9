package creds

import (
	"cmp"

	"github.com/talos-manager/talos-manager/client"
)

// FillFromEnv infers the provider and takes missing credentials from the environment.
func FillFromEnv(account *client.NewAccount, getenv func(string) string) {
	if account.Provider == "" {
		account.Provider = client.HetznerCloud
		if account.Token == "" && (account.User != "" || account.Password != "") {
			account.Provider = client.HetznerRobot
		}
	}
	if account.Provider == client.HetznerCloud {
		account.Token = cmp.Or(account.Token, getenv("HCLOUD_TOKEN"), getenv("HETZNER_CLOUD_API_TOKEN"))
		return
	}
	account.User = cmp.Or(account.User, getenv("HETZNER_WEBSERVICE_USER"))
	account.Password = cmp.Or(account.Password, getenv("HETZNER_WEBSERVICE_PASSWORD"))
}

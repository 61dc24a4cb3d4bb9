# sealed
SECRET_DOMAIN: hidden.example.org
TS_AUTHKEY: hidden-tailscale-key
UNUSED: hidden-unused

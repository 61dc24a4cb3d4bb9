name: registry-auth
title: Private registry access
group: registries
description: |
  Authenticates nodes to a private registry, for Talos and all pods, without imagePullSecrets. Use it once per registry.
traps:
  - Anyone who can start a pod can then use every image in the registry. Use a read-only account.
  - Up to Talos 1.13, a password change requires a reboot.
  - The config holds the password; use an account that can be revoked.
  - Use the registry host as in image references, without https://. For Docker Hub, use registry-1.docker.io.
parameters:
  - name: registry
    type: string
    required: true
    help: Registry host, with the port if not 443.
    pattern: '[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?(:[0-9]{1,5})?'
    write: use a host like registry.example.com or registry.example.com:5000
  - name: username
    type: string
    help: Username.
  - name: password
    type: secret
    help: Password or access token.
  - name: auth
    type: secret
    help: Alternatively, base64 of user:password, as Docker stores it.
  - name: identity_token
    type: secret
    help: Alternatively, an identity token.
  - name: ca
    type: certificates
    help: CA certificate, if the registry uses a private CA.
  - name: insecure_skip_verify
    type: bool
    help: Skip TLS verification. Anyone on the network path can then read the password and modify images.
checks:
  - parameter: username
    text: |
      {{- if and (not .username) (not .auth) (not .identity_token) (not .ca) (not .insecure_skip_verify) }}no credentials specified | specify a username with its password, or auth, or an identity token{{ end }}
      {{- if and .password (not .username) }}required with a password | specify the username{{ end }}
      {{- if and .username (or .auth .identity_token) }}conflicts with auth and identity_token | specify only one of them{{ end }}
  - parameter: password
    text: '{{ if and .username (not .password) }}a value is required | specify the password{{ end }}'
  - parameter: auth
    text: '{{ if and .auth .identity_token }}conflicts with identity_token | specify only one of them{{ end }}'
example: {registry: registry.example.com, username: robot, password: secret}
patches:
  - until: "1.11"
    text: |
      machine:
        registries:
          config:
            {{ quote .registry }}:
              {{- if or .username .auth .identity_token }}
              auth:
                {{- if .username }}
                username: {{ quote .username }}
                password: {{ quote .password }}
                {{- end }}
                {{- if .auth }}
                auth: {{ quote .auth }}
                {{- end }}
                {{- if .identity_token }}
                identityToken: {{ quote .identity_token }}
                {{- end }}
              {{- end }}
              {{- if or .ca .insecure_skip_verify }}
              tls:
                {{- if .ca }}
                ca: {{ base64 .ca }}
                {{- end }}
                {{- if .insecure_skip_verify }}
                insecureSkipVerify: true
                {{- end }}
              {{- end }}
  - since: "1.12"
    text: |
      {{- if or .username .auth .identity_token }}
      apiVersion: v1alpha1
      kind: RegistryAuthConfig
      name: {{ quote .registry }}
      {{- if .username }}
      username: {{ quote .username }}
      password: {{ quote .password }}
      {{- end }}
      {{- if .auth }}
      auth: {{ quote .auth }}
      {{- end }}
      {{- if .identity_token }}
      identityToken: {{ quote .identity_token }}
      {{- end }}
      {{- end }}
      {{- if or .ca .insecure_skip_verify }}
      ---
      apiVersion: v1alpha1
      kind: RegistryTLSConfig
      name: {{ quote .registry }}
      {{- if .ca }}
      ca: {{ literal 2 .ca }}
      {{- end }}
      {{- if .insecure_skip_verify }}
      insecureSkipVerify: true
      {{- end }}
      {{- end }}

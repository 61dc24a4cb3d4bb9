{{ if eq .Node.Role "worker" }}
apiVersion: v1alpha1
kind: TimeSyncConfig
ntp: {servers: [{{ env "NTP" }}]}
{{ end }}

apiVersion: v1alpha1
kind: EnvironmentConfig
variables:
  LICENCE: {{ .Data.licence | b64enc }}

name: disk-encryption-rotation
title: "Disk encryption: key rotation"
group: disks
description: |
  Rotates disk keys on unmanaged nodes. For managed nodes, change the key in the disk-encryption recipe and run cluster encrypt. Rotates the key of an
  encrypted partition in two steps, each followed by an apply and a reboot: add the new key in a free slot, then remove the old one.
  One key stays unchanged in each step so that Talos can unlock the partition. This recipe lists all keys of the partition, so use it
  instead of the disk-encryption recipe.
traps:
  - Never change both keys at once or skip the reboot between steps. The partition could no longer be unlocked.
  - Specify the old key and its slot exactly as currently configured.
  - Rotate one node at a time, and wait for each to come back.
  - When both steps are done, go back to the disk-encryption recipe with the new key and its slot.
parameters:
  - name: volume
    type: enum
    required: true
    help: Partition whose key to rotate.
    values:
      - {value: EPHEMERAL}
      - {value: STATE}
  - name: step
    type: enum
    required: true
    help: Run add first, then remove after a reboot.
    values:
      - {value: add, help: both keys unlock the partition}
      - {value: remove, help: only the new key does}
  - &kind
    name: old_key
    type: enum
    required: true
    help: Type of the current key.
    values:
      - {value: nodeID}
      - {value: static}
      - {value: kms}
      - {value: tpm}
  - name: old_slot
    type: int
    min: 0
    max: 31
    default: 0
    help: Slot of the current key.
  - name: old_passphrase
    type: secret
    help: Passphrase, for a static key.
  - name: old_kms_endpoint
    type: url
    schemes: [https, grpc]
    help: KMS server, for a kms key.
  - <<: *kind
    name: new_key
    help: Type of the new key.
  - name: new_slot
    type: int
    min: 0
    max: 31
    default: 1
    help: Free slot for the new key.
  - name: new_passphrase
    type: secret
    help: Passphrase, for a static key.
  - name: new_kms_endpoint
    type: url
    schemes: [https, grpc]
    help: KMS server, for a kms key.
  - name: lock_to_state
    type: bool
    since: "1.11"
    help: Lock both EPHEMERAL keys to STATE. Must match the current config.
checks:
  - parameter: new_slot
    text: '{{ if eq .old_slot .new_slot }}this would overwrite the old key | use another slot, from 0 to 31{{ end }}'
  - parameter: new_key
    text: '{{ if and (eq .old_key .new_key) (or (eq .new_key "nodeID") (eq .new_key "tpm")) }}the old key has the same type, so nothing would change | choose another type{{ end }}'
  - parameter: old_passphrase
    text: '{{ if and (eq .old_key "static") (not .old_passphrase) }}required for a static key | specify the current passphrase{{ end }}'
  - parameter: new_passphrase
    text: '{{ if and (eq .new_key "static") (not .new_passphrase) }}required for a static key | generate one with openssl rand -base64 32{{ end }}'
  - parameter: old_kms_endpoint
    text: '{{ if and (eq .old_key "kms") (not .old_kms_endpoint) }}required for a kms key | use a URL like https://192.0.2.21:4443{{ end }}'
  - parameter: new_kms_endpoint
    text: '{{ if and (eq .new_key "kms") (not .new_kms_endpoint) }}required for a kms key | use a URL like https://192.0.2.21:4443{{ end }}'
  - parameter: lock_to_state
    text: '{{ if and .lock_to_state (eq .volume "STATE") }}STATE cannot be bound to itself | omit it{{ end }}'
conflicts:
  - with: disk-encryption
    why: both list a partition's keys, and lists are appended; the rotation recipe already includes all keys
example: {volume: EPHEMERAL, step: add, old_key: static, old_passphrase: oldkey, new_key: static, new_passphrase: newkey}
patches:
  - until: "1.10"
    text: |
      {{- define "key" -}}
      {{- if eq .kind "nodeID" }}nodeID: {}
      {{- else if eq .kind "static" }}static: {passphrase: {{ quote .passphrase }}}
      {{- else if eq .kind "kms" }}kms: {endpoint: {{ quote .endpoint }}}
      {{- else }}tpm: {}
      {{- end }}
      {{- end }}
      machine:
        systemDiskEncryption:
          {{ if eq .volume "STATE" }}state{{ else }}ephemeral{{ end }}:
            provider: luks2
            keys:
              {{- if eq .step "add" }}
              - {{ template "key" dict "kind" .old_key "passphrase" .old_passphrase "endpoint" .old_kms_endpoint }}
                slot: {{ .old_slot }}
              {{- end }}
              - {{ template "key" dict "kind" .new_key "passphrase" .new_passphrase "endpoint" .new_kms_endpoint }}
                slot: {{ .new_slot }}
  - since: "1.11"
    text: |
      {{- define "key" -}}
      {{- if eq .kind "nodeID" }}nodeID: {}
      {{- else if eq .kind "static" }}static: {passphrase: {{ quote .passphrase }}}
      {{- else if eq .kind "kms" }}kms: {endpoint: {{ quote .endpoint }}}
      {{- else }}tpm: {}
      {{- end }}
      {{- end }}
      apiVersion: v1alpha1
      kind: VolumeConfig
      name: {{ .volume }}
      encryption:
        provider: luks2
        keys:
          {{- if eq .step "add" }}
          - {{ template "key" dict "kind" .old_key "passphrase" .old_passphrase "endpoint" .old_kms_endpoint }}
            slot: {{ .old_slot }}
            {{- if .lock_to_state }}
            lockToState: true
            {{- end }}
          {{- end }}
          - {{ template "key" dict "kind" .new_key "passphrase" .new_passphrase "endpoint" .new_kms_endpoint }}
            slot: {{ .new_slot }}
            {{- if .lock_to_state }}
            lockToState: true
            {{- end }}
notes:
  - text: |
      {{ if eq .step "add" -}}
      Apply and reboot one node, and check that it comes back. Then continue with step remove. Until then, the old key still works.
      {{- else -}}
      Apply and reboot one node, and check that it comes back. The old key no longer unlocks the partition. Then use the
      disk-encryption recipe again, with the new key and {{ if eq .volume "STATE" }}state_slot{{ else }}slot{{ end }} {{ .new_slot }}.
      {{- end }}
  - text: |
      {{ if and (eq .volume "STATE") (or (eq .old_key "static") (eq .new_key "static")) -}}
      A static STATE key is stored unencrypted in the META partition of the same disk.
      {{- end }}

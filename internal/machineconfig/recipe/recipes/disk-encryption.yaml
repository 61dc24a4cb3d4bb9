name: disk-encryption
title: Disk encryption
group: disks
description: |
  Encrypts the STATE (node secrets and certificates) and EPHEMERAL (images, logs, pod data, etcd) partitions with LUKS2. Each can use a
  different key type.
traps:
  - A static STATE key is stored unencrypted in the META partition of the same disk. Use a static key for EPHEMERAL only,
    and encrypt STATE with another type.
  - nodeID is derived from the SMBIOS UUID. It protects removed disks, but not a stolen server. Replacing the mainboard changes the
    UUID, and the data is lost. A UUID that is mostly one digit is rejected at boot.
  - Without Secure Boot, any system that boots can unseal a tpm key. Use Secure Boot images.
  - With a kms key on STATE the network must come up before the config is read, by DHCP, kernel arguments or META, and
    the KMS server's certificate cannot come from a custom CA.
  - Only empty partitions are encrypted. Running nodes are unchanged until cluster encrypt recreates their partitions, which deletes
    their data.
  - From Talos 1.11, this uses VolumeConfig. Remove patches with machine.systemDiskEncryption, which conflicts with it.
  - Add a recovery key in another slot before you upgrade nodes with an encrypted STATE.
parameters:
  - &kind
    name: state
    type: enum
    default: nodeID
    help: Key type for STATE.
    values:
      - {value: none, help: not encrypted}
      - {value: nodeID, help: derived from the SMBIOS UUID and the partition's name}
      - {value: static, help: the passphrase}
      - {value: kms, help: sealed by a KMS server}
      - {value: tpm, help: sealed by the server's TPM}
  - <<: *kind
    name: ephemeral
    help: Key type for EPHEMERAL.
  - name: passphrase
    type: secret
    help: Passphrase for a static EPHEMERAL key.
  - name: state_passphrase
    type: secret
    help: Passphrase for a static STATE key. It is stored unencrypted on the disk.
  - name: kms_endpoint
    type: url
    schemes: [https, grpc]
    help: For kms keys, the server that seals them; grpc:// is not encrypted.
  - name: slot
    type: int
    min: 0
    max: 31
    default: 0
    help: LUKS2 key slot of EPHEMERAL.
  - name: state_slot
    type: int
    min: 0
    max: 31
    default: 0
    help: LUKS2 key slot of STATE.
  - name: lock_to_state
    type: bool
    since: "1.11"
    help: Bind the key of EPHEMERAL to a random value on STATE, so that wiping STATE makes EPHEMERAL unreadable.
  - name: tpm_check_secureboot
    type: bool
    help: Require Secure Boot when enrolling a tpm key.
  - name: cipher
    type: enum
    help: Cipher. Defaults to aes-xts-plain64; the others are for CPUs without AES instructions.
    values:
      - {value: aes-xts-plain64}
      - {value: "xchacha12,aes-adiantum-plain64"}
      - {value: "xchacha20,aes-adiantum-plain64"}
checks:
  - parameter: passphrase
    text: |
      {{- if and (eq .ephemeral "static") (not .passphrase) }}required for a static key | generate one with openssl rand -base64 32{{ end }}
      {{- if and (ne .ephemeral "static") .passphrase }}the key of EPHEMERAL is not static | omit it, or choose static for ephemeral{{ end }}
  - parameter: state_passphrase
    text: |
      {{- if and (eq .state "static") (not .state_passphrase) }}required for a static key | generate one with openssl rand -base64 32{{ end }}
      {{- if and (ne .state "static") .state_passphrase }}the key of STATE is not static | omit it{{ end }}
  - parameter: kms_endpoint
    text: '{{ if and (not .kms_endpoint) (or (eq .state "kms") (eq .ephemeral "kms")) }}required for a kms key | use a URL like https://192.0.2.21:4443{{ end }}'
  - parameter: ephemeral
    text: '{{ if and (eq .state "none") (eq .ephemeral "none") }}nothing would be encrypted | choose a key for state or ephemeral{{ end }}'
  - parameter: ephemeral
    text: '{{ if and (eq .state "none") (eq .ephemeral "static") }}the key would be readable on STATE, which is not encrypted | choose a key for state too{{ end }}'
  - parameter: lock_to_state
    text: '{{ if and .lock_to_state (eq .ephemeral "none") }}EPHEMERAL is not encrypted | choose a key for ephemeral{{ end }}'
conflicts:
  - with: disk-encryption-rotation
    why: both list a partition's keys, and lists are appended; the rotation recipe already includes all keys
example: {state: nodeID, ephemeral: nodeID}
patches:
  - until: "1.10"
    text: |
      {{- define "key" -}}
      {{- if eq .kind "nodeID" }}nodeID: {}
      {{- else if eq .kind "static" }}static: {passphrase: {{ quote .passphrase }}}
      {{- else if eq .kind "kms" }}kms: {endpoint: {{ quote .p.kms_endpoint }}}
      {{- else }}tpm: { {{- if .p.tpm_check_secureboot }}checkSecurebootStatusOnEnroll: true{{ end }}}
      {{- end }}
      {{- end }}
      machine:
        systemDiskEncryption:
          {{- range $partition, $kind := dict "ephemeral" .ephemeral "state" .state }}
          {{- if ne $kind "none" }}
          {{- $passphrase := $.passphrase }}{{ $slot := $.slot }}
          {{- if eq $partition "state" }}{{ $passphrase = $.state_passphrase }}{{ $slot = $.state_slot }}{{ end }}
          {{ $partition }}:
            provider: luks2
            {{- if $.cipher }}
            cipher: {{ quote $.cipher }}
            {{- end }}
            keys:
              - {{ template "key" dict "kind" $kind "passphrase" $passphrase "p" $ }}
                slot: {{ $slot }}
          {{- end }}
          {{- end }}
  - since: "1.11"
    text: |
      {{- define "key" -}}
      {{- if eq .kind "nodeID" }}nodeID: {}
      {{- else if eq .kind "static" }}static: {passphrase: {{ quote .passphrase }}}
      {{- else if eq .kind "kms" }}kms: {endpoint: {{ quote .p.kms_endpoint }}}
      {{- else }}tpm: { {{- if .p.tpm_check_secureboot }}checkSecurebootStatusOnEnroll: true{{ end }}}
      {{- end }}
      {{- end }}
      {{- range $partition, $kind := dict "EPHEMERAL" .ephemeral "STATE" .state }}
      {{- if ne $kind "none" }}
      {{- $passphrase := $.passphrase }}{{ $slot := $.slot }}
      {{- if eq $partition "STATE" }}{{ $passphrase = $.state_passphrase }}{{ $slot = $.state_slot }}{{ end }}
      ---
      apiVersion: v1alpha1
      kind: VolumeConfig
      name: {{ $partition }}
      encryption:
        provider: luks2
        {{- if $.cipher }}
        cipher: {{ quote $.cipher }}
        {{- end }}
        keys:
          - {{ template "key" dict "kind" $kind "passphrase" $passphrase "p" $ }}
            slot: {{ $slot }}
            {{- if and $.lock_to_state (eq $partition "EPHEMERAL") }}
            lockToState: true
            {{- end }}
      {{- end }}
      {{- end }}
notes:
  - text: |
      {{ if eq .state "static" -}}
      The STATE passphrase is stored unencrypted in the META partition of the same disk, so anyone with the disk can read it. Prefer
      nodeID, kms or tpm for state.
      {{- end }}
  - text: |
      Running nodes are unchanged. To encrypt their disks one node at a time: talos-manager cluster encrypt CLUSTER
  - text: |
      Verify: talosctl get volumestatus STATE EPHEMERAL -o yaml

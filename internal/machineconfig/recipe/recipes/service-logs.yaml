name: service-logs
title: Service log forwarding
group: logs
description: |
  Sends Talos service logs (kubelet, containerd, etcd, extensions and others) as JSON lines to a collector like Vector, Fluent Bit or
  Filebeat. Pod logs are not included.
traps:
  - Traffic is unencrypted. Send to an address in the private network, or to a collector on the node itself (127.0.0.1).
  - The host cannot resolve Service names, so use an IP address. Boot logs are buffered briefly until the collector is reachable.
  - Over UDP, long messages are truncated or lost.
  - Lists are appended. To change a destination, edit the patch instead of adding one.
parameters:
  - name: destinations
    type: list
    of: url
    schemes: [tcp, udp]
    port: true
    required: true
    help: Collector URLs.
    write: use URLs like tcp://10.0.0.9:5044/ or udp://127.0.0.1:12345/, one per line
  - name: tags
    type: map
    since: "1.7"
    key: '[A-Za-z0-9_.-]+'
    help: Fields to add to every message, like cluster=prod.
    write: use name=value, one per line
example:
  destinations: ["udp://127.0.0.1:12345/", "tcp://host:5044/"]
patches:
  - text: |
      machine:
        logging:
          destinations:
            {{- range .destinations }}
            - endpoint: {{ quote . }}
              format: json_lines
              {{- if $.tags }}
              extraTags:
                {{- range $.tags }}
                {{ quote .Key }}: {{ quote .Value }}
                {{- end }}
              {{- end }}
            {{- end }}

name: hello-world
container:
  entrypoint: ./hello-world
  environment:
    - XDG_RUNTIME_DIR=/run
  args:
    - -f
  mounts:
    - source: /var/log/audit
      destination: /var/log/audit
      type: bind
      options:
        - rshared
        - bind
        - ro
  security:
    maskedPaths:
      - "/should/be/masked"
    readonlyPaths:
      - "/path/that/should/be/readonly"
      - "/another/readonly/path"
    writeableRootfs: true
    writeableSysfs: true
    rootfsPropagation: shared
depends:
  - configuration: true
  - service: cri
  - path: /run/machined/machined.sock
  - network:
      - addresses
      - connectivity
      - hostname
      - etcfiles
  - time: true
restart: untilSuccess
logToConsole: true

{kind: Server, name: rack-9, address: 198.51.100.9, architecture: arm64}

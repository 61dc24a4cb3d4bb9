name: Talos Manager

on:
  pull_request:
    paths: [fleet/**]
  push:
    branches: [main]
    paths: [fleet/**]

permissions:
  contents: read

env:
  TALOS_MANAGER_URL: ${{ vars.TALOS_MANAGER_URL }}

jobs:
  plan:
    if: github.event_name == 'pull_request'
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
      - uses: actions/checkout@v5
        with: {repository: talos-manager/talos-manager, ref: "${{ vars.TALOS_MANAGER_REF }}", path: cli}
      - uses: actions/setup-go@v6
        with: {go-version-file: cli/go.mod, cache-dependency-path: cli/go.sum}
      - run: go install -C cli ./cmd/talos-manager
      - run: talos-manager plan -f fleet
        env:
          TALOS_MANAGER_TOKEN: ${{ secrets.PLAN_TOKEN }}

  apply:
    if: github.event_name == 'push'
    runs-on: ubuntu-latest
    environment: production
    concurrency: production
    steps:
      - uses: actions/checkout@v5
      - uses: actions/checkout@v5
        with: {repository: talos-manager/talos-manager, ref: "${{ vars.TALOS_MANAGER_REF }}", path: cli}
      - uses: actions/setup-go@v6
        with: {go-version-file: cli/go.mod, cache-dependency-path: cli/go.sum}
      - run: go install -C cli ./cmd/talos-manager
      - run: |
          talos-manager apply -f fleet --yes --max-monthly 100 --wait --timeout 1h
          talos-manager cluster apply prod --yes --wait --timeout 1h
        env:
          TALOS_MANAGER_TOKEN: ${{ secrets.APPLY_TOKEN }}

name: Nightly

on:
  schedule:
    - cron: "43 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  nightly:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # The same environment as for the integration tests in test.yml.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init --tmpfs /dev/shm:exec,size=10g
    env:
      GOTOOLCHAIN: auto
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make test-nightly

name: Weekly

on:
  schedule:
    - cron: "17 6 * * 1" # every Monday
  workflow_dispatch:

permissions:
  contents: read

jobs:
  govulncheck:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: stable # go.mod names the oldest supported version, which lacks later security fixes
      - run: go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...

  memberlist: # see gossip/design/dependencies.md
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: stable # the newest memberlist may need it
      - run: .ci/soak 1s release-memberlist

  newest: # the newest Go and dependencies, and BoringCrypto
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: stable
      - run: .ci/soak 1s '^release-(go|fips)$'

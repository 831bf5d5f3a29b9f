name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  gate:
    name: ${{ matrix.stage }}
    runs-on: ubuntu-latest
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        stage: [lint, quick, mutants, race, rings]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the API check and the upgrade test build released commits
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - name: Run the stage
        if: matrix.stage != 'rings'
        run: .ci/run ${{ matrix.stage }}
      # This stage installs packages and creates network namespaces.
      - name: Run the stage as root
        if: matrix.stage == 'rings'
        run: |
          sudo git config --system --add safe.directory '*'
          sudo env "PATH=$PATH" .ci/run ${{ matrix.stage }}

  native:
    name: ${{ matrix.os }}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        os: [windows-latest, macos-latest]
    env:
      CGO_ENABLED: "0"
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - name: Test files, permissions and sockets
        run: go test ./internal/base/platform
      - name: Test that no port is taken from another program
        run: go test ./internal/base/network -run TestListen
      - name: Kill and restart the servers of a ring
        run: go test ./internal/e2e -v -run TestNativeRing
        env:
          CHORD_FULL: "1"
      - name: Run a simulation
        run: go run ./cmd/chordsim run commands --no-progress

  image:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
      - run: scripts/image-test.sh

  release:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    container:
      image: buildpack-deps:bookworm # scripts/applications.sh needs the packages of Debian 12
      options: --privileged --init # some stages create network namespaces and mount file systems
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade tests build released commits
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - uses: mamba-org/setup-micromamba@v2 # for Valkey and Kubernetes
      - name: Run the stages
        run: |
          git config --system --add safe.directory '*'
          .ci/run release

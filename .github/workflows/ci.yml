name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  stage:
    name: ${{ matrix.stage }}
    runs-on: ubuntu-latest
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        stage: [lint, quick, models, full, race, packages, slow]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade test builds released commits
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - name: Run the stage
        if: matrix.stage != 'full' && matrix.stage != 'packages'
        run: .ci/run ${{ matrix.stage }}
      # These stages install packages, create network namespaces and mount file systems.
      - name: Run the stage as root
        if: matrix.stage == 'full' || matrix.stage == 'packages'
        run: |
          sudo git config --system --add safe.directory '*'
          sudo env "PATH=$PATH" .ci/run ${{ matrix.stage }}

# Tests every change, and builds the packages and the image for a tag such as v0.3.0. It publishes nothing.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: debian:12
      options: --init # Tests kill brokers, and process 1 must reap their orphans.
    env:
      CCACHE_DIR: /var/cache/varve-ccache
      CCACHE_MAXSIZE: 2G
    steps:
      - name: Install git, without which the checkout has no history
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends git ca-certificates
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # The linters choose their files from the history.
          persist-credentials: false
      - uses: actions/cache@v5
        with:
          path: ${{ env.CCACHE_DIR }}
          key: ccache-${{ github.sha }}
          restore-keys: ccache-
      - run: scripts/docs
      - uses: actions/upload-artifact@v7
        with:
          name: manual
          path: build/docs
          if-no-files-found: error
      - run: .ci/run
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: test-reports
          path: build/ci/reports

  packages:
    if: github.ref_type == 'tag'
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container: debian:12
    steps:
      - name: Install git, so that the programs know their commit
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends git ca-certificates
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: scripts/install-packages build package
      - run: scripts/package
      - name: Check that the tag names this version
        run: test -e "build/packages/varve-${GITHUB_REF_NAME#v}-linux-x86_64.tar.gz"
      - uses: actions/upload-artifact@v7
        with:
          name: packages
          path: build/packages
          if-no-files-found: error

  image:
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: packages
          path: build/packages
      - name: Build the image from the packages
        run: |
          image="varve:${GITHUB_REF_NAME#v}"
          docker build -f deploy/docker/Dockerfile --build-context packages=build/packages -t "$image" .
          docker run --rm --network none "$image" --version
          docker save --output varve-image.tar "$image"
      - uses: actions/upload-artifact@v7
        with:
          name: image
          path: varve-image.tar

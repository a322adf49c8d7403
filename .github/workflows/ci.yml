# Tests every change, and publishes a release for a tag such as v0.8.0; see docs/development/releasing.md.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  workflow_dispatch: # Makes and tests the files of a release, and publishes nothing.

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  DEBIAN_FRONTEND: noninteractive

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {name: debian12, image: "debian:12", runner: ubuntu-24.04}
          - {name: debian13, image: "debian:13", runner: ubuntu-24.04}
          - {name: debian13-arm64, image: "debian:13", runner: ubuntu-24.04-arm}
          - {name: ubuntu24.04, image: "ubuntu:24.04", runner: ubuntu-24.04}
    name: test (${{ matrix.name }})
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    container:
      image: ${{ matrix.image }}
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
          key: ccache/${{ matrix.name }}/${{ github.sha }}
          restore-keys: ccache/${{ matrix.name }}/
      - run: scripts/docs
        if: matrix.name == 'debian12'
      - uses: actions/upload-artifact@v7
        if: matrix.name == 'debian12'
        with:
          name: manual
          path: build/docs
          if-no-files-found: error
      - run: .ci/run
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: test-reports-${{ matrix.name }}
          path: build/ci/reports

  version:
    if: github.ref_type == 'tag' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # The check compares the tree with the commits at which the deep stages passed.
          persist-credentials: false
      - run: scripts/release check "$GITHUB_REF_NAME"
        if: github.ref_type == 'tag'

  packages:
    needs: version
    strategy:
      matrix:
        image: ["debian:12", "debian:13", "ubuntu:24.04"]
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    container:
      image: ${{ matrix.image }}
      options: --init
    env:
      DEBFULLNAME: ${{ github.repository_owner }}
      DEBEMAIL: ${{ github.repository_owner }}@users.noreply.github.com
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
      - run: scripts/package --only deb --name-distribution
      - run: apt-get install --yes --no-install-recommends ./build/packages/*.deb
      - run: scripts/test --smoke --programs /usr
      - uses: actions/upload-artifact@v7
        with:
          name: release-packages-${{ strategy.job-index }}
          path: build/packages
          if-no-files-found: error

  tarball:
    needs: version
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Run scripts/package in the Dockerfile's first stage
        run: |
          docker build --file deploy/docker/Dockerfile --target build --tag varve-build \
            --build-arg VARVE_COMMIT="${GITHUB_SHA::10}" --build-arg SOURCE_DATE_EPOCH="$(git log -1 --format=%ct)" .
          mkdir build
          docker cp "$(docker create varve-build):/packages" build/packages
      - name: Run the storage tests with the tarball's RocksDB, and let them mount small disks
        run: docker run --rm --privileged varve-build scripts/release storage-tests
      - run: tar -xf build/packages/varve-*.tar.gz -C "$RUNNER_TEMP"
      - run: scripts/test --programs "$RUNNER_TEMP"/varve-*
      - run: sudo apt-get update && sudo apt-get install --yes podman
      - run: scripts/release image
      - name: Run the chart and the image on kind
        if: runner.arch == 'X64'
        env:
          TESTED_KUBECONFIG: ${{ runner.temp }}/kubeconfig
          TESTED_CONTEXT: kind-varve
          TESTED_IMAGE: varve:tested
        run: |
          docker build --file deploy/docker/Dockerfile --build-context packages=build/packages --tag "$TESTED_IMAGE" .
          kind create cluster --name varve --kubeconfig "$TESTED_KUBECONFIG" --wait 5m
          kind load docker-image --name varve "$TESTED_IMAGE"
          programs=$(echo "$RUNNER_TEMP"/varve-*/bin)
          VARVED=$programs/varved VARVE=$programs/varve /usr/bin/python3 -m pytest tests/deploy/kubernetes_test.py
      - uses: actions/upload-artifact@v7
        with:
          name: release-tarball-${{ runner.arch }}
          path: build/packages
          if-no-files-found: error

  publish:
    if: github.event_name == 'push'
    needs: [test, packages, tarball]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          pattern: release-*
          merge-multiple: true
          path: build/packages
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
          REGISTRY: ghcr.io
        run: |
          podman login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          helm registry login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          scripts/release publish "$GITHUB_REF_NAME" --registry "$REGISTRY/$GITHUB_REPOSITORY_OWNER" --github "$GITHUB_REPOSITORY"

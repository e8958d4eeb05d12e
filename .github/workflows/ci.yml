# Runs the tests for every change. For a tag, it also builds the release, and attaches the files to a draft.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The tests install Debian's packages, and create network namespaces.
    container:
      image: python:3.14-slim-bookworm
      options: --privileged --init
    steps:
      - run: apt-get update && apt-get install --yes --no-install-recommends ca-certificates git make
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          # Some tests run the code of earlier releases.
          fetch-depth: 0
          persist-credentials: false
      # Without Go, the tests of userspace networking would be skipped.
      - uses: actions/setup-go@4a3601121dd01d1626a1e23e37211e3254c1c06c # v6.4.0
        with:
          go-version: stable
          cache-dependency-path: smeg/edges/netstack/go/go.sum
      - run: git config --system --add safe.directory "$PWD"
      # Without REAL=1, the demo would pass even if it could not make tunnels.
      - run: make demo REAL=1
      - run: make test
      - run: .ci/in-plain-container make test
      - run: make lint
      - run: make test-netstack test-slow

  release:
    if: github.ref_type == 'tag'
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - name: Check that the tag names the version
        run: grep -xF "__version__ = \"${GITHUB_REF_NAME#v}\"" smeg/__init__.py
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
        with:
          python-version-file: .python-version
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          micromamba-version: 2.9.0-0
      - name: Build, and sign if there is a key
        env:
          SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
          NFPM_PASSPHRASE: ${{ secrets.SIGNING_PASSPHRASE }}
        run: |
          (umask 077 && printf '%s\n' "$SIGNING_KEY" >"$RUNNER_TEMP/key.asc")
          make release KEY="${SIGNING_KEY:+$RUNNER_TEMP/key.asc}"
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." build/release/*
        env:
          GH_TOKEN: ${{ github.token }}

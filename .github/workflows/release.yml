name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  release:
    name: packages, programs and images
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: write # for the release
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the version comes from the tag
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
          cache: false
      - name: Build the images # first, so that SHA256SUMS has them
        shell: bash
        run: |
          mkdir dist
          for arch in amd64 arm64; do
            make image IMAGE="leasehold:$GITHUB_REF_NAME" ARCH="$arch"
            docker save "leasehold:$GITHUB_REF_NAME" | gzip -n >"dist/image-leasehold-${GITHUB_REF_NAME#v}-$arch.tar.gz"
          done
      - run: make release
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --prerelease="$PRERELEASE" --notes "See CHANGELOG.md." dist/*
        env:
          GH_TOKEN: ${{ github.token }}
          PRERELEASE: ${{ contains(github.ref_name, '-') }}

name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  quick:
    name: verify and make test, without root
    runs-on: ubuntu-24.04
    container: golang:1.27-bookworm # its protoc has generated the code in proto/
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade tests build the releases
      - run: make packages && useradd --create-home tester && chown -R tester .
      - run: runuser -u tester -- env GOPATH=/home/tester/go make verify test

  all:
    name: all tests, as root
    runs-on: ubuntu-24.04
    container:
      image: golang:1.27-bookworm # the tests use Debian's Kea, keepalived and bird
      options: --privileged --init # for network namespaces
    timeout-minutes: 120 # nothing is cached, and on two cores make test-all alone takes half an hour
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory '*'
      - run: .ci/run

name: Faults

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  faults:
    name: all tests at their whole size, and the long faults
    runs-on: ubuntu-24.04
    container:
      image: golang:1.26-bookworm # the tests use Debian's Kea, keepalived and bird
      options: --privileged --init # for network namespaces
    timeout-minutes: 360 # the random history takes an hour, and the random nights half an hour
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade tests build the releases
      - run: git config --global --add safe.directory '*'
      - run: make faults

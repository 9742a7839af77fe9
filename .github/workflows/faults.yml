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
      image: golang:1.27-bookworm # the tests use Debian's Kea, keepalived and bird
      options: --privileged --init # for network namespaces
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade tests build the releases
      - run: git config --global --add safe.directory '*'
      - run: make faults
  simulate:
    name: the simulation, with new seeds and its long scenarios
    runs-on: ubuntu-24.04
    container:
      image: golang:1.27-bookworm
      options: --shm-size 1g # for the files of the simulated machines
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
      - run: make -k -j2 simulate simulate-days SIMULATE=1h

# Runs .ci/run. The container is privileged because the tests make namespaces and run a Kubernetes.
# It stays on Debian 12, whose Redis 7.0 the tests compare with.
name: CI
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: node:26-bookworm
      options: --privileged --init --volume /tmp --volume /lib/modules:/lib/modules:ro
    steps:
      - uses: actions/checkout@v7
        with:
          # The upgrade tests build the released commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/test-tools
      - run: .ci/run

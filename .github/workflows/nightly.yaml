# Runs `make nightly`, with a machine for each group of parts (test/nightly/parts.ts).
name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  groups:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    container: node:26-bookworm
    outputs:
      groups: ${{ steps.list.outputs.groups }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - id: list
        run: |
          groups=$(node test/nightly/print-groups.ts)
          echo "groups=$groups" >> "$GITHUB_OUTPUT"

  nightly:
    needs: groups
    strategy:
      fail-fast: false
      matrix:
        group: ${{ fromJSON(needs.groups.outputs.groups) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: node:26-bookworm
      options: --privileged --init --volume /tmp --volume /lib/modules:/lib/modules:ro
    env:
      PARTS: ${{ matrix.group }}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/test-tools
      - if: matrix.group == 'apps' || matrix.group == 'programs'
        uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - if: matrix.group == 'apps' || matrix.group == 'programs'
        env:
          MAVEN: 3.10.3
        run: |
          curl -fsSL "https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/$MAVEN/apache-maven-$MAVEN-bin.tar.gz" | tar -xz -C /opt
          echo "/opt/apache-maven-$MAVEN/bin" >> "$GITHUB_PATH"
      - if: matrix.group == 'apps'
        uses: dtolnay/rust-toolchain@stable
      - if: matrix.group == 'apps'
        run: |
          version=$(cat test/module-suites/python/.python-version)
          micromamba create -qy -p /opt/module-suites -c conda-forge "python=$version"
          ln -s "/opt/module-suites/bin/python$version" /usr/local/bin/
      - run: make test-tools
      - run: make nightly PARTS="$PARTS"
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: logs-${{ matrix.group }}
          path: .cache/nightly
          include-hidden-files: true

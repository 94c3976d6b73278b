name: Test tools
description: Installs what `make test-tools` needs beside Node, npm and root. It runs after the checkout, in a Debian container.
runs:
  using: composite
  steps:
    # The checkout belongs to the runner's user, and the container runs as root.
    - run: git config --global --add safe.directory '*'
      shell: bash
    - run: apt-get update -q && apt-get install -qy --no-install-recommends kmod python3-venv
      shell: bash
    # The test cluster needs it, and the runners do not load it. The job must mount the runner's /lib/modules.
    - run: modprobe br_netfilter
      shell: bash
    - uses: actions/setup-go@v7
      with:
        go-version-file: test/kube/binaries/go.mod
        cache: false
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none

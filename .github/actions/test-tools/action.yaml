name: Test tools
description: Installs what `make test-tools` needs beside Node, npm and root. It runs after the checkout, in a Debian container.
runs:
  using: composite
  steps:
    # The checkout belongs to the runner's user, and the container runs as root.
    - run: git config --global --add safe.directory '*'
      shell: bash
    - run: apt-get update -q && apt-get install -qy --no-install-recommends kmod
      shell: bash
    # The test cluster needs it, and the runners do not load it. The job must mount the runner's /lib/modules.
    - run: modprobe br_netfilter
      shell: bash
    - uses: actions/setup-go@v7
      with:
        go-version: "1.27"
        cache: false
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    # Debian 12's Python and GCC are too old. With --sysroot=/, this GCC uses Debian's headers and libraries.
    - run: |
        micromamba create -qy -p /opt/languages -c conda-forge python=3.15 gcc_impl_linux-64=16
        ln -s /opt/languages/bin/python3 /usr/local/bin/python3
        printf '#!/bin/sh\nexec /opt/languages/bin/x86_64-conda-linux-gnu-gcc --sysroot=/ "$@"\n' > /usr/local/bin/gcc
        chmod +x /usr/local/bin/gcc
      shell: bash

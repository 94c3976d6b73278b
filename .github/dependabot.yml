# Proposes updates once a week. The clients and frameworks under test/ are left out, because docs/reference/applications.md
# names the versions that were tested.
version: 2
updates:
  - package-ecosystem: npm
    directory: /
    schedule:
      interval: weekly
    cooldown:
      default-days: 7
    # The first group that matches takes a package. Node and the databases have their own, because we use private parts of
    # them (docs/decisions/0001-runtime-and-packages.md#packages).
    # Dependabot skips the `npm:` aliases among Node's binaries. test/packaging/node-binaries.test.ts fails until they follow.
    groups:
      node:
        patterns: ["node-*", "@types/node"]
      databases:
        patterns: ["@harperfast/rocksdb-js-*", classic-level]
      development:
        dependency-type: development
        update-types: [minor, patch]
      production:
        dependency-type: production
        update-types: [minor, patch]
    ignore:
      - dependency-name: "node-*"
        update-types: [version-update:semver-major]
      - dependency-name: "@types/node"
        update-types: [version-update:semver-major]
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/*]
    schedule:
      interval: weekly
    cooldown:
      default-days: 7
    groups:
      actions:
        patterns: ["*"]

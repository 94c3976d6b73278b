# Tests, builds, signs and publishes a tag (docs/releasing.md). The job that builds cannot write anything, and the job
# that publishes runs no npm package and only GitHub's own actions.
name: Release
on:
  push:
    tags: ["v[0-9]*"]
permissions:
  contents: read
# Each index.yaml extends the previous one.
concurrency: release
env:
  # Where the image and the charts go. The build writes it in lower case, as registries require.
  REPOSITORY: ghcr.io/${{ github.repository }}
jobs:
  test:
    uses: ./.github/workflows/ci.yaml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          package-manager-cache: false
      - uses: azure/setup-helm@v5
        with:
          version: v4.2.0
      - name: Fetch the chart repository's index
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          latest=$(gh release list --json tagName,isLatest --jq '.[] | select(.isLatest) | .tagName')
          if [ -n "$latest" ]; then
            gh release download "$latest" --pattern index.yaml --dir "$RUNNER_TEMP"
            echo "PREVIOUS_INDEX=$RUNNER_TEMP/index.yaml" >> "$GITHUB_ENV"
          fi
      - run: make release REPOSITORY="${REPOSITORY,,}"
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: out
          compression-level: 0
          if-no-files-found: error

  publish:
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write # the GitHub release
      packages: write # the image and the charts
      id-token: write # keyless signing
      attestations: write
      artifact-metadata: write # the record of where the image and the charts are stored
    env:
      # Most of GitHub's plans offer attestations only to public repositories.
      IS_SIGNED: ${{ !github.event.repository.private }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: out
      # skopeo, Helm and the attestations all use Docker's login.
      - env:
          GH_TOKEN: ${{ github.token }}
        run: echo "$GH_TOKEN" | docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
      - id: pushed
        run: make --silent release-publish >> "$GITHUB_OUTPUT"
      - if: env.IS_SIGNED == 'true'
        uses: actions/attest@v4
        with:
          subject-name: ${{ steps.pushed.outputs.image }}
          subject-digest: ${{ steps.pushed.outputs.image-digest }}
          push-to-registry: true
      - if: env.IS_SIGNED == 'true'
        uses: actions/attest@v4
        with:
          subject-name: ${{ steps.pushed.outputs.chart }}
          subject-digest: ${{ steps.pushed.outputs.chart-digest }}
          push-to-registry: true
      - if: env.IS_SIGNED == 'true'
        uses: actions/attest@v4
        with:
          subject-name: ${{ steps.pushed.outputs.cluster-chart }}
          subject-digest: ${{ steps.pushed.outputs.cluster-chart-digest }}
          push-to-registry: true
      - if: env.IS_SIGNED == 'true'
        uses: actions/attest@v4
        with:
          subject-path: out/*
      - if: env.IS_SIGNED != 'true'
        run: echo "::warning::This release is not signed, because the repository is not public."
      - name: Create the GitHub release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          # A version such as 1.0.0-rc.1 must not become the latest release, which serves the chart repository.
          case $GITHUB_REF_NAME in *-*) prerelease=true ;; *) prerelease=false ;; esac
          make --silent release-notes > "$RUNNER_TEMP/notes.md"
          gh release create "$GITHUB_REF_NAME" out/* --verify-tag --prerelease="$prerelease" --notes-file "$RUNNER_TEMP/notes.md"

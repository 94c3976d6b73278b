#!/bin/sh
# `make release-publish`: pushes the image and the charts in out/ to the repository that they were built for. It prints
# their names and digests as name=value lines. It is a shell script so that the job with the credentials runs no npm package.
set -eu

fail() {
  echo "make release-publish: $1" >&2
  exit 2
}

helm=${HELM:-helm}
for tool in skopeo "$helm"; do command -v "$tool" >/dev/null || fail "$tool is not installed"; done
out=$(dirname "$0")/../out
[ -f "$out/SHA256SUMS" ] || fail "out/ holds no complete release. Run make release first"
cd "$out"
sha256sum --check --quiet SHA256SUMS >&2 || fail "out/ differs from its checksums. Run make release again"

read -r image <image.txt
digest=${image#*@}
tagged=${image%@*}
repository=${tagged%:*}
version=${tagged##*:}

# Only a registry on this machine is reached without TLS.
verify=true plain=false
if echo "${repository%%/*}" | grep -qxE '(localhost|127\.0\.0\.1)(:[0-9]+)?'; then verify=false plain=true; fi

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
sum() { echo "sha256:$(sha256sum <"$1" | cut -d ' ' -f 1)"; }

# Writes the manifest of the version to $scratch/manifest, and returns 1 if the registry has none.
# Some registries answer "denied" for a repository that does not exist yet. If access is really denied, the push fails.
fetch_manifest() {
  skopeo inspect --raw --tls-verify=$verify "docker://$1:$version" >"$scratch/manifest" 2>"$scratch/error" && return 0
  grep -qiE 'manifest unknown|name unknown|not found|denied|403' "$scratch/error" && return 1
  fail "cannot read $1:$version: $(cat "$scratch/error")"
}

# A published version is never replaced. The same files can be published again, to finish an interrupted run.
if fetch_manifest "$repository" && [ "$(sum "$scratch/manifest")" != "$digest" ]; then
  fail "$tagged is already published with other contents. Release a new version"
fi
unpublished=
for name in pika-operator pika; do
  if fetch_manifest "$repository/charts/$name"; then
    grep -qF "$(sum "$name-$version.tgz")" "$scratch/manifest" ||
      fail "$repository/charts/$name:$version is already published with other contents. Release a new version"
  else
    unpublished="$unpublished $name"
  fi
done

# The image goes first, so that no published chart names a missing image.
skopeo copy --all --preserve-digests --dest-tls-verify=$verify "oci-archive:pika-$version.oci.tar" "docker://$tagged" >&2
for name in $unpublished; do
  "$helm" push --plain-http=$plain "$name-$version.tgz" "oci://$repository/charts" >&2
done

# Prints the address and the digest of the chart $2 under the key $1.
print_chart() {
  chart=$repository/charts/$2
  fetch_manifest "$chart" || fail "the registry does not have $chart:$version after the push"
  echo "$1=$chart"
  echo "$1-digest=$(sum "$scratch/manifest")"
}

echo "image=$repository"
echo "image-digest=$digest"
print_chart chart pika-operator
print_chart cluster-chart pika

#!/bin/sh
# Installs the Debian packages of the programs that tests need. Each argument is PROGRAM, which is a name or the path of any file.
# Write PROGRAM:PACKAGE if the package has a different name.
# If a package cannot be installed, the script prints a warning. Under CI=true, it also fails.
set -u

list_missing_packages() {
  for tool in "$@"; do
    command -v "${tool%%:*}" >/dev/null 2>&1 || { [ -z "${tool%%/*}" ] && [ -e "${tool%%:*}" ]; } || echo "${tool#*:}"
  done | sort -u | xargs
}

missing=$(list_missing_packages "$@")
[ -z "$missing" ] && exit 0

if [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null 2>&1; then
  echo "installing: $missing"
  # Keep apt from starting the packages' services, which would occupy ports.
  policy=/usr/sbin/policy-rc.d
  if [ -e "$policy" ]; then policy=; else printf '#!/bin/sh\nexit 101\n' > "$policy" && chmod +x "$policy"; fi
  apt-get update -q >/dev/null && DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends $missing >/dev/null
  [ -n "$policy" ] && rm -f "$policy"
fi

missing=$(list_missing_packages "$@")
[ -z "$missing" ] && exit 0
echo "not installed: $missing. Tests that need them will not run (Debian: apt-get install $missing)." >&2
[ "${CI:-}" = true ] && exit 1
exit 0

/** Builds the error message for when RocksDB's native binary cannot be loaded. */

import { codeOf, messageOf } from "../../base/errors.ts";

/** The minimum versions of libstdc++ and glibc that RocksDB's glibc build needs. A test checks them against the binary. */
export const NEEDED_VERSIONS = { libstdcxx: "GLIBCXX_3.4.30", glibc: "GLIBC_2.34" } as const;

const IMAGE = "use Pika's container image";

/**
 * Returns the message for a failed load, with a remedy. `errors` has one error per package tried.
 * The remedy depends on the missing symbol version that the dynamic linker names.
 */
export function explainLoadFailure(platform: string, errors: readonly unknown[]): string {
  const installed = errors.find((error) => codeOf(error) !== "MODULE_NOT_FOUND");
  const [reason = ""] = messageOf(installed ?? errors[0]).split("\n");
  return `RocksDB cannot be loaded on ${platform} (${reason}): ${findRemedy(reason)}`;
}

function findRemedy(reason: string): string {
  if (/GLIBC_\d/.test(reason)) return `it needs glibc 2.34 or later; upgrade the operating system, or ${IMAGE}`;
  if (/GLIBCXX_\d|CXXABI_\d|libstdc\+\+/.test(reason)) {
    return (
      `it needs the libstdc++ of GCC 12 or later (${NEEDED_VERSIONS.libstdcxx}), which RHEL 9 lacks; ` +
      `put a newer libstdc++.so.6 in LD_LIBRARY_PATH, or ${IMAGE}`
    );
  }
  return "it needs Linux or macOS on x64 or arm64, and an installation without --omit=optional and --ignore-scripts";
}

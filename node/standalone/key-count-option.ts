/**
 * The rules for `--key-count`, which only a node without managers takes.
 * The first start stores the choice in the data directory, because it decides how the slots are stored. A directory of a release
 * before 0.7.0 is Exact.
 */

import { OperatingError } from "../base/errors.ts";
import type { DataDirectory } from "../engine/data-directory.ts";
import type { KeyCount } from "../meta/tables/key-count.ts";

interface KeyCountOptions {
  readonly keyCount: KeyCount;
  readonly orderedKeys: boolean;
  readonly managers: readonly string[];
}

/** @throws OperatingError `InvalidOption` if `--key-count Approximate` cannot work with another option. */
export function checkKeyCountOptions(options: KeyCountOptions): void {
  if (options.keyCount !== "Approximate") return;
  if (options.managers.length > 0) {
    const text = "--key-count is for a node without managers: remove it, and set spec.keyCount of a PikaTable instead";
    throw new OperatingError("InvalidOption", text);
  }
  if (options.orderedKeys) {
    const text =
      "--ordered-keys cannot be used with --key-count Approximate, because the ordered index must know which keys are new: " +
      "remove one of them";
    throw new OperatingError("InvalidOption", text);
  }
}

/** Stores the choice in a new directory. @throws OperatingError `InvalidOption` if the directory has the other choice. */
export function bindKeyCount(directory: DataDirectory, wanted: KeyCount): void {
  const { identity, hasDatabase, mayHaveApproximateSlots: isApproximate } = directory;
  if (wanted === "Approximate" && !identity.hasData && !hasDatabase)
    directory.raiseFormat({ allowsApproximateSlots: true });
  else if (isApproximate ? wanted === "Exact" : wanted === "Approximate") {
    const stored: KeyCount = isApproximate ? "Approximate" : "Exact";
    const text =
      `--key-count is ${wanted}, but data directory ${directory.path} was created with ${stored}, which cannot be changed: ` +
      `start with --key-count ${stored}, or start a node on an empty directory and copy the data with pika import`;
    throw new OperatingError("InvalidOption", text, { data: { path: directory.path } });
  }
}

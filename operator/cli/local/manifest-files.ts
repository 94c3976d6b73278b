/** Reads manifest files in any encoding and with any line ends that YAML allows. */

import { readFileSync } from "node:fs";
import { messageOf, OperatingError } from "../../../node/base/errors.ts";
import { decodeText } from "../../../node/base/text/encoding.ts";
import type { ManifestFile } from "../../api/v1alpha1/manifest.ts";

const STANDARD_INPUT = 0;

/** @param names paths, or - for standard input. @throws OperatingError `CannotRead` that names the file. */
export function readFiles(names: readonly string[]): ManifestFile[] {
  return names.map((name) => {
    try {
      return { name, text: decodeText(readFileSync(name === "-" ? STANDARD_INPUT : name)) };
    } catch (error) {
      throw new OperatingError("CannotRead", `cannot read ${name}: ${messageOf(error)}`, { cause: error });
    }
  });
}

/** Reads manifest files in any encoding and with any line ends that YAML allows. */

import { readRequiredFile } from "../../../node/base/files/read-file.ts";
import { decodeText } from "../../../node/base/text/encoding.ts";
import type { ManifestFile } from "../../api/v1alpha1/manifest.ts";

const STANDARD_INPUT = 0;

/** Reads manifest files. The name `-` means standard input. @throws OperatingError `CannotRead` or `BadEncoding` that names the file. */
export function readFiles(names: readonly string[]): ManifestFile[] {
  return names.map((name) => ({
    name,
    text: decodeText(
      readRequiredFile(name === "-" ? STANDARD_INPUT : name, name),
      name === "-" ? "the standard input" : name,
    ),
  }));
}

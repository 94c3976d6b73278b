/**
 * Decodes text files that people write: manifests, secrets and certificates. Editors and shells on Windows add a byte-order mark,
 * write UTF-16 with such a mark (PowerShell's `>`), and end lines with CRLF. All else must be UTF-8.
 */

import { OperatingError } from "../errors.ts";

const ENCODINGS_BY_MARK: Readonly<Record<string, string>> = { fffe: "utf-16le", feff: "utf-16be" };

/**
 * Returns the text with LF line ends and without byte-order marks. Concatenated files have such a mark at the start of a line.
 * @param source names the file in the error message.
 * @throws OperatingError `BadEncoding`
 */
export function decodeText(bytes: Buffer, source: string): string {
  const text = decodeStrictly(bytes);
  // UTF-32, and UTF-16 without a mark, can decode without an error, but then have zero characters.
  if (text === undefined || text.includes("\0"))
    throw new OperatingError("BadEncoding", `${source} is not UTF-8 text: save it as UTF-8`);
  return text.replaceAll(/\r\n?/g, "\n").replaceAll(/^\uFEFF/gm, "");
}

function decodeStrictly(bytes: Buffer): string | undefined {
  try {
    return new TextDecoder(ENCODINGS_BY_MARK[bytes.toString("hex", 0, 2)] ?? "utf-8", { fatal: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

/**
 * Handles the multi-part append-only file (AOF) of Redis 7 and Valkey. That is a folder with a manifest, a base file, and
 * incremental files of commands. An import reads only the base, which must be in the RDB format.
 * So it must warn if the incremental files contain writes.
 *
 * A manifest has one line for each file, such as `file appendonly.aof.1.base.rdb seq 1 type b`. Type `i` is incremental.
 */

import { closeSync, constants, fstatSync, openSync, readdirSync, readSync, realpathSync, statSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { OperatingError, unlessDiskFails } from "../../node/base/errors.ts";

export const AOF_REMEDY =
  "To get all data, start redis-server with --appendonly yes on a copy of the files, and import from that server into an empty table";

const MAX_MANIFEST_BYTES = 1024 * 1024;
const MAX_IDLE_BYTES = 4096;
const MANIFEST_LINE = /^file (?:"((?:[^"\\]|\\.)+)"|([^\s"]+)) seq \d+ type ([bhi])(?: |\r?$)/;
/** Matches an incremental file without writes, which has only SELECT commands and annotations. */
const NO_WRITES = /^(?:\*2\r\n\$6\r\nSELECT\r\n\$\d+\r\n\d+\r\n|#[^\r\n]*\r\n)*$/i;
const ESCAPES: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", a: "\x07", b: "\b" };

interface Manifest {
  readonly base: string | undefined;
  readonly increments: readonly string[];
}

/**
 * Returns the path of the RDB file to import. If `source` is an AOF's folder or manifest, that is the AOF's base file.
 * @throws OperatingError `Unreadable`
 */
export function findRdbFile(source: string): string {
  const isFolder = unlessDiskFails(() => statSync(source).isDirectory()) ?? false;
  const manifests = isFolder ? listManifests(source) : [readManifest(source)].filter((one) => one !== undefined);
  const [manifest, another] = manifests;
  if (manifest === undefined && !isFolder) return source;
  const refuse = (problem: string) => new OperatingError("Unreadable", `${source} ${problem}`);
  if (manifest === undefined) {
    const caution = "A server's dump.rdb has only the writes up to its last save";
    throw refuse(
      `is a directory without the manifest of an append-only file: name an RDB file or an appendonlydir. ${caution}`,
    );
  }
  if (another !== undefined) throw refuse("has the manifests of several append-only files: name one of them");
  if (manifest.base === undefined) throw refuse(`is an append-only file that has only commands. ${AOF_REMEDY}`);
  const path = join(isFolder ? source : dirname(source), manifest.base);
  if (unlessDiskFails(() => statSync(path)) === undefined)
    throw refuse(`names the base file ${path}, which is missing`);
  return path;
}

/**
 * Checks whether `path` is the base of an AOF whose incremental files hold later writes. The import does not read those.
 * If so, returns the text for a "not copied: …" line. The result can change, because a running server keeps appending.
 * @param isMarkedAsBase whether the file's `aof-base` field is set.
 */
export function findLaterWrites(path: string, isMarkedAsBase: boolean): string | undefined {
  const places = [path, unlessDiskFails(() => realpathSync(path)) ?? path];
  for (const place of places) {
    const manifest = listManifests(dirname(place)).find(({ base }) => base === basename(place));
    if (manifest === undefined) continue;
    const later = manifest.increments.flatMap((name) => {
      const head = readHead(join(dirname(place), name), MAX_IDLE_BYTES);
      if (head === undefined) return [`${name} (missing or unreadable)`];
      return head.sizeBytes <= MAX_IDLE_BYTES && NO_WRITES.test(head.text) ? [] : [`${name} (${head.sizeBytes} bytes)`];
    });
    if (later.length === 0) return undefined;
    return `the writes in ${later.join(", ")}, which follow the base of this append-only file. ${AOF_REMEDY}`;
  }
  if (!isMarkedAsBase) return undefined;
  return `any writes after this file, which is the base of an append-only file whose manifest is not beside it or no longer names it. ${AOF_REMEDY}`;
}

function listManifests(folder: string): Manifest[] {
  // Skip `temp-` files. The server writes a new manifest under that prefix, and then renames it.
  const isManifest = (name: string) => name.endsWith(".manifest") && !name.startsWith("temp-");
  const names = unlessDiskFails(() => readdirSync(folder)) ?? [];
  return names.filter(isManifest).flatMap((name) => readManifest(join(folder, name)) ?? []);
}

/** Returns undefined if the file is not a readable AOF manifest. */
function readManifest(path: string): Manifest | undefined {
  const head = readHead(path, MAX_MANIFEST_BYTES);
  if (head === undefined || head.sizeBytes > MAX_MANIFEST_BYTES) return undefined;
  const files: { readonly name: string; readonly type: string }[] = [];
  for (const line of head.text.split("\n").filter((line) => line.trim() !== "" && !line.startsWith("#"))) {
    const [, quoted, plain, type] = MANIFEST_LINE.exec(line) ?? [];
    const name = Buffer.from(plain ?? unquote(quoted ?? ""), "latin1").toString();
    if (type === undefined || name !== basename(name)) return undefined;
    files.push({ name, type });
  }
  if (files.length === 0) return undefined;
  const increments = files.filter(({ type }) => type === "i").map(({ name }) => name);
  return { base: files.find(({ type }) => type === "b")?.name, increments };
}

function unquote(text: string): string {
  return text.replace(/\\(?:x([0-9a-f]{2})|(.))/gi, (_, hex: string | undefined, mark: string) =>
    hex === undefined ? (ESCAPES[mark] ?? mark) : String.fromCharCode(Number.parseInt(hex, 16)),
  );
}

/** Returns the first bytes of a regular file as latin1, and the file's size. Returns undefined if it cannot be read. */
function readHead(path: string, maxBytes: number): { readonly text: string; readonly sizeBytes: number } | undefined {
  return unlessDiskFails(() => {
    // Check the file's type before opening it. Opening and closing a named pipe would disturb the process that writes to it.
    if (!statSync(path).isFile()) return undefined;
    const fd = openSync(path, constants.O_RDONLY);
    try {
      const { size: sizeBytes } = fstatSync(fd);
      const bytes = Buffer.alloc(Math.min(sizeBytes, maxBytes));
      return { text: bytes.toString("latin1", 0, readSync(fd, bytes, 0, bytes.length, 0)), sizeBytes };
    } finally {
      closeSync(fd);
    }
  });
}

/** Builds RDB files byte by byte, without the program's own writer, and runs `pika import` and `pika export` on files. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ByteSource } from "../../../migrate/rdb/input-file.ts";
import { runExport } from "../../../migrate/rdb/run-export.ts";
import { runFileImport } from "../../../migrate/rdb/run-file-import.ts";
import { crc64 } from "../../../node/base/bytes/crc64.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import type { ExportOptions } from "../../../operator/cli/export-verb.ts";
import type { FileImportOptions } from "../../../operator/cli/import-verb.ts";
import { Output } from "../../../operator/cli/output.ts";
import type { ImportDeps } from "../../../operator/redis/patience.ts";
import { makeFolder } from "../temporary-folder.ts";
import { waitFor } from "../wait-for.ts";
import { type ImportRun, startProgram, type TestEnd } from "./import-bench.ts";

/** Input for `bytesOf`. A string is read as hex digits, ignoring spaces. The parts of an array are concatenated. */
export type Bytes = string | Buffer | readonly Bytes[];

export function bytesOf(bytes: Bytes): Buffer {
  if (typeof bytes === "string") return Buffer.from(bytes.replaceAll(" ", ""), "hex");
  return Buffer.isBuffer(bytes) ? bytes : Buffer.concat(bytes.map(bytesOf));
}

export function length(value: number): Buffer {
  if (value < 64) return Buffer.of(value);
  return bytesOf(`80${value.toString(16).padStart(8, "0")}`);
}

export function text(value: string | Buffer): Buffer {
  const bytes = typeof value === "string" ? Buffer.from(value, "latin1") : value;
  return Buffer.concat([length(bytes.length), bytes]);
}

/** Encodes an RDB timestamp as eight little-endian bytes. */
export function time(value: number): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigInt64LE(BigInt(value));
  return bytes;
}

/** Encodes one key of an RDB file. @param typeAndValue the type byte followed by the value, as in a DUMP payload. */
export function key(name: string, typeAndValue: Bytes): Buffer {
  const bytes = bytesOf(typeAndValue);
  return bytesOf([bytes.subarray(0, 1), text(name), bytes.subarray(1)]);
}

/** Builds an RDB file: the header, `records`, the end marker and the checksum. Versions from 80 on get Valkey's header. */
export function rdbFile(version: number, records: Bytes): Buffer {
  const magic = version >= 80 ? `VALKEY0${version}` : `REDIS${String(version).padStart(4, "0")}`;
  const body = bytesOf([Buffer.from(magic), records, "ff"]);
  const checksum = Buffer.alloc(version < 5 ? 0 : 8);
  if (version >= 5) checksum.writeBigUInt64LE(crc64(body, 0, body.length));
  return Buffer.concat([body, checksum]);
}

export function inMemory(bytes: Buffer): ByteSource {
  return {
    sizeBytes: bytes.length,
    read(out, offset) {
      if (bytes.copy(out, 0, offset) < out.length) throw new Error("a read beyond the end of the file");
    },
  };
}

export function saveFile(bytes: Buffer): string {
  const path = join(makeFolder(), "dump.rdb");
  writeFileSync(path, bytes);
  return path;
}

/** Runs SAVE on the server, and returns the path of its RDB file. */
export async function saveFrom(server: TestEnd): Promise<string> {
  const [saved, directory] = await server.send([["SAVE"], ["CONFIG", "GET", "dir"]]);
  if (saved !== "OK") throw new Error(`SAVE failed: ${JSON.stringify(saved)}`);
  return join((directory as string[])[1] as string, "dump.rdb");
}

/** Starts a server that loads the RDB file with full validation. @param path the file, which must be named dump.rdb. */
export async function startFrom(path: string, program = "redis-server"): Promise<TestEnd> {
  const server = await startProgram(program, [
    "--save",
    "",
    "--dir",
    join(path, ".."),
    "--sanitize-dump-payload",
    "yes",
  ]);
  await waitFor(async () => typeof (await server.ask("DBSIZE")) === "number");
  return server;
}

async function capture(
  run: (deps: ImportDeps) => Promise<boolean>,
  signal = new AbortController().signal,
): Promise<ImportRun> {
  const written: string[] = [];
  const output = new Output({ isTty: false, columns: 80, write: (part) => written.push(part) });
  const result = await run({ clock: new SystemClock(), output, random: () => 0, signal }).catch(
    (error: Error) => error.message,
  );
  return { result, text: written.join("") };
}

export function importFile(
  path: string,
  url: string,
  { signal, ...more }: Partial<FileImportOptions> & { readonly signal?: AbortSignal } = {},
): Promise<ImportRun> {
  const usual = { isReplacing: false, stateFile: join(makeFolder(), "state.json"), patienceSeconds: 20 };
  return capture((deps) => runFileImport({ path, target: { url }, ...usual, ...more }, deps), signal);
}

export function exportFile(
  url: string,
  path: string,
  { signal, ...more }: Partial<ExportOptions> & { readonly signal?: AbortSignal } = {},
): Promise<ImportRun> {
  return capture((deps) => runExport({ source: { url }, path, patienceSeconds: 20, ...more }, deps), signal);
}

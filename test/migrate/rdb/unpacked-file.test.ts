/** Tests imports of gzip files. The files are named dump.rdb, so the import must detect gzip from their content. */

import { createHash } from "node:crypto";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { expect, onTestFinished, test, vi } from "vitest";
import { startProxy, startTable } from "../../support/backup/import-bench.ts";
import { numbered } from "../../support/backup/rdb-data.ts";
import { importFile, key, rdbFile, saveFile, text } from "../../support/backup/rdb-files.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

const digestOf = (name: string) => createHash("sha256").update(name).digest("hex");
const PLAIN = rdbFile(
  9,
  numbered(1500).map((name) => key(name, ["00", text(digestOf(name))])),
);
const PACKED = gzipSync(PLAIN);

test("an RDB file made of several gzip members can be imported, and the import resumes after a stop", async () => {
  const table = await startTable();
  const stop = new AbortController();
  const url = await startProxy(table, (command) => {
    if (command[0] === "RESTORE" && command[1] === "1200") stop.abort(new Error("stopped"));
    return command;
  });
  const path = saveFile(Buffer.concat([gzipSync(PLAIN.subarray(0, 999)), gzipSync(PLAIN.subarray(999))]));
  const stateFile = join(makeFolder(), "state.json");
  expect((await importFile(path, url, { stateFile, signal: stop.signal })).result).toBe("stopped");
  const resumed = await importFile(path, url, { stateFile });
  expect([resumed.result, resumed.text]).toEqual([true, expect.stringContaining("resuming from")]);
  expect([await table.ask("DBSIZE"), await table.ask("GET", "1499")]).toEqual([1500, digestOf("1499")]);
});

test("zeros may follow the RDB data inside a gzip file, and the gzip data", async () => {
  const table = await startTable();
  const padded = (bytes: Buffer) => Buffer.concat([bytes, Buffer.alloc(600_000)]);
  const path = saveFile(padded(gzipSync(padded(rdbFile(9, key("k", ["00", text("v")]))))));
  expect([(await importFile(path, table.url)).result, await table.ask("GET", "k")]).toEqual([true, "v"]);
});

test("an import of a damaged gzip file writes nothing unless --salvage is given", async () => {
  const table = await startTable();
  const half = PACKED.subarray(0, PACKED.length / 2);
  const tar = Buffer.concat([Buffer.alloc(257, "a"), Buffer.from("ustar"), PLAIN]);
  for (const [bytes, message] of [
    [half, /is a truncated gzip file: .* pass --salvage to import the \d{3} keys/],
    [PACKED.subarray(0, 2), /is a truncated gzip file/],
    [PACKED.subarray(0, -1), /is a truncated gzip file/],
    [Buffer.from(PACKED).fill(0, PACKED.length - 8, PACKED.length - 4), /is a damaged gzip file: incorrect data check/],
    [
      Buffer.concat([PACKED, Buffer.from("*1\r\n$4\r\nPING\r\n")]),
      /has 14 bytes after its gzip data|is a damaged gzip/,
    ],
    [Buffer.concat([PACKED, Buffer.from("\0more")]), /has 5 bytes after its gzip data/],
    [gzipSync(PLAIN.subarray(0, -20)), /\(unpacked\) is truncated/],
    [gzipSync(tar), /\(unpacked\) is not an RDB file: it is a tar archive/],
    [gzipSync(""), /\(unpacked\) is truncated: it ends at offset 0/],
  ] as const) {
    expect((await importFile(saveFile(bytes), table.url)).result).toMatch(message);
  }
  expect(await table.ask("DBSIZE")).toBe(0);
  expect((await importFile(saveFile(half), table.url, { isSalvaging: true })).result).toBe(false);
  expect(await table.ask("DBSIZE")).toBeGreaterThan(500);
});

test("if a gzip file cannot be unpacked into the temporary directory, the error suggests setting TMPDIR", async () => {
  const table = await startTable();
  const missing = join(makeFolder(), "missing");
  const running = importFile(saveFile(PACKED), table.url);
  vi.stubEnv("TMPDIR", missing);
  onTestFinished(() => void vi.unstubAllEnvs());
  expect((await running).result).toMatch(/cannot unpack into \S+missing: .* set TMPDIR/);
});

/** Restores of a named backup that is defined by log positions, and whose time is earlier than some of its writes. */

import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { packDocument } from "../../../backup/archive/container.ts";
import { namedBackupKey } from "../../../backup/archive/names.ts";
import { markMoment } from "../../support/backup/archived-node.ts";
import { failureOf, type RestoreBench, startBench } from "../../support/backup/restore-bench.ts";
import { readTable } from "../../support/clients/common-calls.ts";
import { LOG_IDENTITY } from "../../support/storage/test-log.ts";
import { waitFor } from "../../support/wait-for.ts";

let bench: RestoreBench;
let expected: Record<string, unknown>;

beforeEach(async () => {
  bench = await startBench();
  const { source } = bench;
  await source.client.askAll([["MSET", "{a}text", "base", "{b}text", "base"]]);
  await source.copy();
  const timeMs = await markMoment();
  await source.client.askAll([
    ["RPUSH", "{a}list", "logged"],
    ["SET", "{b}text", "logged"],
  ]);
  expected = await readTable(source.client);
  const replicas = [...source.node.plane.replicas.all()].sort((one, other) => one.slot - other.slot);
  const ends = replicas.map(({ last }) => [last.term, last.index, last.crc, timeMs]);
  await source.client.askAll([["FLUSHALL"]]);
  await source.seal();
  const log = relative(source.directory, source.paths(/log\/\d/)[0] as string);
  const tables = [{ name: "orders", folder: log.slice(0, log.indexOf("log/")), log, ends }];
  const path = join(source.directory, namedBackupKey(LOG_IDENTITY.cluster, "nightly"));
  mkdirSync(dirname(path));
  writeFileSync(path, packDocument({ id: "1", name: "nightly", timeMs, sizeBytes: 0, tables }));
});

test("--match restores keys as of a named backup's log positions, whether or not they need a log replay", async () => {
  await bench.restore({ backup: "nightly", match: ["{a}*", "{b}text"] });
  expect(await readTable(bench.client)).toEqual(expected);
});

test("an interrupted restore of a named backup resumes at the same log positions", async () => {
  const stop = new AbortController();
  bench.filter = (text) => (text.includes("{a}list") ? new Promise(() => {}) : text);
  const first = failureOf(bench.restore({ backup: "nightly" }, stop.signal));
  await waitFor(async () => (await bench.client.ask("EXISTS", "{b}text")) === 1);
  stop.abort(new Error("Ctrl-C"));
  await first;
  bench.filter = (text) => text;
  await bench.restore({ backup: "nightly" });
  expect(await readTable(bench.client)).toEqual(expected);
});

/** Checks that the current version can verify and restore the backup archives that releases created. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { isDeepStrictEqual } from "node:util";
import { Redis } from "ioredis";
import { describe, expect, onTestFinished, test } from "vitest";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { PIKA, run } from "../support/processes/program.ts";
import { makeFolder } from "../support/temporary-folder.ts";
import { unorderedKeys } from "./opened-release.ts";
import { type ReleaseContents, readAlone, unpackSet } from "./release-set.ts";
import { levelOf, releasePath } from "./releases.ts";
import { archivedTables } from "./sample-archive.ts";

const FILE = "archive.tar.br";
const MOMENTS = { first: ["--backup", "first"], latest: [] };

function contentsOf({ tables, libraries }: ReleaseContents, name: string) {
  return { keys: unorderedKeys(tables[name]), libraries: libraries?.[name] };
}

async function checkRestores(release: string, moments: readonly (keyof typeof MOMENTS)[]): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "pika-archive-"));
  const target = new ProcessCluster(directory);
  onTestFinished(() => target.end("SIGKILL").finally(() => rmSync(directory, { recursive: true, force: true })));
  const expected = unpackSet(releasePath(release, FILE), join(directory, "archive"));
  const archive = ["--url", pathToFileURL(join(directory, "archive")).href];
  const verified = await run(PIKA, ["backup", "verify", ...archive]);
  // Without a cluster, 3 is the best result.
  expect(verified).toMatchObject({ code: 3, stdout: expect.stringMatching(/backup first .*: restorable/) });
  await target.startAlone();
  const port = target.portOf("alone");
  const redis = new Redis({ host: "127.0.0.1", port });
  onTestFinished(() => redis.disconnect());
  for (const table of Object.keys(archivedTables(levelOf(release)))) {
    for (const moment of moments) {
      const restored = await run(PIKA, [
        "restore",
        ...archive,
        "--table",
        table,
        ...MOMENTS[moment],
        `redis://127.0.0.1:${port}`,
      ]);
      expect(restored).toMatchObject({ code: 0, stderr: "" });
      const found = contentsOf(await readAlone(redis, levelOf(release)), "default");
      expect(found).toEqual(contentsOf(expected, `${table} ${moment}`));
      await redis.flushall();
      await redis.call("FUNCTION", "FLUSH");
    }
  }
}

async function checkChanges(release: string): Promise<void> {
  const directory = makeFolder();
  const expected = unpackSet(releasePath(release, FILE), join(directory, "archive"));
  const url = pathToFileURL(join(directory, "archive")).href;
  const { code, stdout, stderr } = await run(PIKA, ["changes", "--url", url, "--table", "orders"]);
  const lines = stdout.trimEnd().split("\n");
  const named = lines.flatMap((line) => {
    const { database, keys = [] } = JSON.parse(line) as { database: number; keys?: (string | { base64: string })[] };
    const bytes = keys.map((key) => (typeof key === "string" ? Buffer.from(key) : Buffer.from(key.base64, "base64")));
    return bytes.map((key) => `${database} ${key.toString("latin1")}`);
  });
  const before = contentsOf(expected, "orders first").keys;
  const after = contentsOf(expected, "orders latest").keys;
  const changed = Object.keys({ ...before, ...after }).filter((key) => !isDeepStrictEqual(before[key], after[key]));
  const wholly = lines.flatMap((line) => (JSON.parse(line) as { databases?: number[] }).databases ?? []);
  const single = changed.filter((key) => !wholly.includes(Number.parseInt(key, 10)));
  expect([single.length > 0, single.filter((key) => !named.includes(key))]).toEqual([true, []]);
  // Exit code 3 is expected, because the archive ended long ago and cannot show later changes. It must have no gap or damage.
  expect([code, stderr]).toEqual([3, expect.stringContaining("is complete only up to")]);
  expect(stdout).not.toMatch(/^\{"type":"(gap|damage)"/m);
}

export function testLatestMoment(release: string): void {
  test(`the archive of ${release} is intact, and restores its tables`, () => checkRestores(release, ["latest"]));
}

export function describeReleasedArchive(release: string): void {
  describe(`the archive of ${release}`, () => {
    test("is intact, and restores its tables at two moments", () => checkRestores(release, ["first", "latest"]));
    test("gives pika changes the keys that changed", () => checkChanges(release));
  });
}

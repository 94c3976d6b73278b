/** Tests restores that are interrupted, run twice at once or refused, and failures of the archive, scratch disk or target. */

import { copyFileSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { JOURNAL_KEY } from "../../../backup/restore/journal.ts";
import { markMoment } from "../../support/backup/archived-node.ts";
import { failureOf, type RestoreBench, startBench } from "../../support/backup/restore-bench.ts";
import { readTable } from "../../support/clients/common-calls.ts";
import { freePort } from "../../support/free-port.ts";
import { canMount, SmallDisk } from "../../support/limits/small-disk.ts";
import { waitFor } from "../../support/wait-for.ts";

const KEYS = Array.from({ length: 200 }, (_, i) => `key-${i}`);
/** A key in the last of the four slots. */
const LAST = "{a}list";
const PART = /base\/00003\/.*\/000000$/;

let bench: RestoreBench;
let expected: unknown;
let sealedMs: number;

beforeEach(async () => {
  bench = await startBench();
  const { source } = bench;
  await source.client.askAll([...KEYS.map((key) => ["SET", key, key]), ["RPUSH", LAST, 1, 2]]);
  await source.copy();
  await source.client.askAll([
    ["RPUSH", LAST, 3],
    ["APPEND", "key-1", "+"],
  ]);
  sealedMs = await source.seal();
  expected = await readTable(source.client);
});

/** Delays the restore's write of the key LAST until `until` resolves. Returns once the journal shows three finished slots. */
async function holdLastSlot(until: Promise<unknown>): Promise<void> {
  bench.filter = (text) => (text.includes(LAST) ? until.then(() => text) : text);
  await waitFor(async () => String(await bench.client.ask("GET", JOURNAL_KEY)).includes('"doneSlots":3'));
  await waitFor(() => /restoring: .* 3 of 4 slots, [\d,]+ keys, .*\/s/.test(bench.output));
}

test("an interrupted restore resumes at its original moment, skips finished slots, and refuses changed options", async () => {
  const stop = new AbortController();
  const first = failureOf(bench.restore({}, stop.signal));
  await holdLastSlot(new Promise(() => {}));
  stop.abort(new Error("Ctrl-C"));
  expect(await first).toContain("Ctrl-C");
  expect(bench.output).toContain("run the same command again to resume");
  bench.filter = (text) => text;
  await bench.source.client.askAll([["RPUSH", LAST, "later"]]);
  await bench.source.seal();
  for (const path of bench.source.paths(/base\/0000[012]\/.*\/000000$/)) rmSync(path);
  const other = await failureOf(bench.restore({ time: new Date(sealedMs).toISOString() }));
  expect(other).toMatch(/^2 OtherRestore: .*unfinished restore of --table orders --cluster-id [0-9a-f]{32}; resume/);
  await bench.restore();
  expect(bench.output).toContain("which has done 3 of 4 slots");
  expect(bench.output).not.toContain("waiting");
  expect(bench.output).toContain("restored 201 keys");
  expect(await readTable(bench.client)).toEqual(expected);
});

test("a second restore into the same table fails with RestoreRunning, and the first one finishes", async () => {
  const held = Promise.withResolvers<void>();
  const first = bench.restore();
  await holdLastSlot(held.promise);
  expect(await failureOf(bench.restore())).toMatch(/^1 RestoreRunning/);
  held.resolve();
  await first;
  expect(await readTable(bench.client)).toEqual(expected);
});

test("a new restore takes over from a disconnected one, which writes nothing when it reconnects", async () => {
  const held = Promise.withResolvers<void>();
  const first = failureOf(bench.restore());
  await holdLastSlot(held.promise);
  const isHeld = Promise.withResolvers<void>();
  bench.filter = (text) => {
    isHeld.resolve();
    return held.promise.then(() => text);
  };
  await isHeld.promise;
  await bench.restore({
    targetUrl: `redis://127.0.0.1:${bench.target.port}`,
    scratchDir: join(bench.scratchDir, "own"),
  });
  expect(await readTable(bench.client)).toEqual(expected);
  await bench.client.askAll([["RPUSH", LAST, "by a client"]]);
  // Break the first restore's connections, which drops the commands that were held back.
  bench.filter = (text) => text;
  bench.breakConnections();
  expect(await first).toMatch(/^1 RestoreRunning/);
  expect(await bench.client.ask("LLEN", LAST)).toBe(4);
  expect(await bench.client.ask("EXISTS", JOURNAL_KEY)).toBe(0);
});

test("a restore resends writes if the connection breaks, or if the target acknowledges and then loses them", async () => {
  const faults = [(text: string) => text.replace("$4\r\nMSET\r\n", "$6\r\nEXISTS\r\n"), () => undefined];
  bench.filter = (text) => (text.includes("key-7\r\n") && faults.length > 0 ? faults.shift()?.(text) : text);
  await bench.restore();
  expect(faults).toEqual([]);
  expect(bench.output).toContain("the target has lost keys that it had acknowledged; trying again");
  expect(await readTable(bench.client)).toEqual(expected);
});

test("a restore writes all slots again if its final key count shows that the target has lost keys", async () => {
  const held = Promise.withResolvers<void>();
  const restoring = bench.restore();
  await holdLastSlot(held.promise);
  expect(await bench.client.ask("DEL", ...KEYS)).toBeGreaterThan(0);
  held.resolve();
  await restoring;
  expect(bench.output).toContain("writing all slots again");
  expect(await readTable(bench.client)).toEqual(expected);
});

test("a restore refuses a target that has a key in any database, and leaves it unchanged", async () => {
  for (const setUp of [
    [["SET", JOURNAL_KEY, "mine"]],
    [["RPUSH", JOURNAL_KEY, "mine"]],
    [
      ["SELECT", 9],
      ["SET", "key-1", "mine"],
    ],
  ]) {
    await bench.client.askAll([["FLUSHALL"], ...setUp]);
    const before = await readTable(bench.client);
    expect(await failureOf(bench.restore())).toMatch(/^2 TargetNotEmpty: the target redis:.* has keys; restore into/);
    expect(await readTable(bench.client)).toEqual(before);
  }
});

test.each([
  ["ERR any wording [reason=TargetNotEmpty]", /^2 TargetNotEmpty/],
  ["ERR table t is read-only", /^\d Refused/],
])("a restore derives its exit code from the error reply to PKRESTORE BEGIN: %s", async (reply, failure) => {
  const script = `return redis.error_reply('${reply}')`;
  const refuse = `*3\r\n$4\r\nEVAL\r\n$${script.length}\r\n${script}\r\n$1\r\n0\r\n`;
  bench.filter = (text) => text.replace("*2\r\n$9\r\nPKRESTORE\r\n$5\r\nBEGIN\r\n", () => refuse);
  expect(await failureOf(bench.restore())).toMatch(failure);
});

test("a dry run prints the moment, with or without a target, and writes nothing", async () => {
  const { entryCount } = bench.target;
  await bench.restore({ dryRun: true });
  await bench.restore({ dryRun: true, targetUrl: undefined });
  expect(bench.output.split(`moment: ${new Date(sealedMs).toISOString()}\n`)).toHaveLength(3);
  expect([bench.target.entryCount, readdirSync(bench.scratchDir)]).toEqual([entryCount, []]);
});

test("bad options are refused before anything is written", async () => {
  const { entryCount } = bench.target;
  for (const [options, error] of [
    [{ time: "yesterday" }, /^2 InvalidOption: --time "yesterday" is not a time: expected/],
    [{ time: "2026-02-30T00:00:00Z" }, /^2 InvalidOption/],
    [{ time: "2020-01-01T00:00:00Z" }, /^2 TimeOutsideWindow/],
    [{ time: "1960-01-01T00:00:00Z" }, /^2 TimeOutsideWindow/],
    [{ time: new Date(sealedMs + 3_600_000).toISOString() }, /^2 TimeOutsideWindow/],
    [{ table: "order" }, /^2 TableNotInArchive/],
    [{ backup: "nightly" }, /^2 BackupNotFound/],
    [{ url: "ftp://x" }, /^2 BadStoreUrl/],
    [{ targetUrl: `redis://127.0.0.1:${bench.target.port}/1` }, /^2 InvalidOption: a restore writes all databases/],
    [{ targetUrl: `redis://orders:secret@127.0.0.1:${bench.target.port}` }, /^1 NotLoggedIn: .*WRONGPASS/],
    [{ targetUrl: `redis://127.0.0.1:${await freePort()}`, patience: 0 }, /^1 GaveUp: .*ECONNREFUSED/],
  ] as const) {
    expect(await failureOf(bench.restore(options))).toMatch(error);
  }
  expect(bench.target.entryCount).toBe(entryCount);
});

test("a restore to a very recent time waits until the archive reaches that time", async () => {
  const time = new Date(await markMoment()).toISOString();
  const restoring = bench.restore({ time });
  await waitFor(() => bench.output.includes(`the archive does not reach ${time} yet`));
  await bench.source.seal();
  await restoring;
  expect(await readTable(bench.client)).toEqual(expected);
});

test("a restore names a damaged log object in its error, and leaves the target empty", async () => {
  const [path = ""] = bench.source.paths(/log\/\d/);
  const bytes = readFileSync(path);
  bytes.writeUInt8(bytes.readUInt8(bytes.length - 3) ^ 1, bytes.length - 3);
  writeFileSync(path, bytes);
  expect(await failureOf(bench.restore())).toMatch(
    /^2 ArchiveDamaged: the archive's object .*\/log\/.* checksum is wrong/,
  );
  expect([await bench.client.ask("DBSIZE"), readdirSync(bench.scratchDir)]).toEqual([0, []]);
});

test("a restore fails on a missing or misplaced base copy part, and resumes once the right part is back", async () => {
  const [path = ""] = bench.source.paths(PART);
  const saved = join(bench.source.directory, "saved");
  renameSync(path, saved);
  expect(await failureOf(bench.restore())).toMatch(/^2 ArchiveDamaged: .*base\/00003\/.*\/000000/);
  copyFileSync(bench.source.paths(/base\/00002\/.*\/000000$/)[0] as string, path);
  expect(await failureOf(bench.restore())).toMatch(/^2 ArchiveDamaged: .*of slot 2, and belongs elsewhere/);
  renameSync(saved, path);
  await bench.restore();
  expect(await readTable(bench.client)).toEqual(expected);
});

test("if the target refuses some keys, a restore writes the rest, and keeps the table closed until the loss is accepted", async () => {
  const { client, source, target } = bench;
  let [state, problem]: ["none" | "restoring" | "restored", string | undefined] = ["none", undefined];
  target.server.restoreGate.useManagers(async ({ action, progress }) => {
    if (action === "begin" || action === "end") state = action === "begin" ? "restoring" : "restored";
    if (progress !== undefined) problem = `${progress.keyCount} ${progress.problem?.reason}`;
    return { state, isApplied: true };
  });
  await source.client.askAll([
    ["SET", JOURNAL_KEY, "a user's"],
    ["SELECT", 5],
    ["MSET", "x", "1", "y", "2"],
  ]);
  await source.seal();
  // Corrupt the commands so that the target refuses each RESTORE with REPLACE, any MSET that has key-7, and SELECT 5.
  bench.filter = (text) =>
    text
      .replace("$7\r\nREPLACE", "$7\r\nUNKNOWN")
      .replace(/MSET(?=\r\n((?!MSET).)*key-7\r\n)/gs, "MSEX")
      .replace("SELECT\r\n$1\r\n5", "SELECT\r\n$2\r\n-5");
  const accept = (table = "orders") => failureOf(bench.restore({ acceptMissing: true, url: "", table }));
  const incomplete =
    /^2 KeyRefused: the restore is incomplete, because the target has refused 5 keys; .*--accept-missing/;
  expect(await accept()).toMatch(/^2 NothingToAccept/);
  expect(await failureOf(bench.restore())).toMatch(incomplete);
  expect(bench.output).toContain("restored only 199 keys");
  for (const name of ['"{a}list"', '"key-7"', '"pika-restore:journal"', '"y" in database 5']) {
    expect(bench.output).toContain(`not restored: ${name}: `);
  }
  expect([state, problem]).toEqual(["restoring", "199 KeyRefused"]);
  const { entryCount } = target;
  expect(await failureOf(bench.restore({ once: true }))).toMatch(incomplete);
  expect(await failureOf(bench.restore({ match: ["x"] }))).toMatch(/^2 TargetClosed/);
  expect(target.entryCount).toBe(entryCount);

  bench.filter = (text) => text;
  expect(await failureOf(bench.restore())).toMatch(/^2 KeyRefused: .* refused 1 key; .*"pika-restore:journal"/);
  expect([await accept("other"), await accept()]).toEqual([expect.stringMatching(/^2 NothingToAccept/), "no failure"]);
  expect([state, problem]).toEqual(["restored", "203 undefined"]);
  await bench.restore({ match: ["pika-restore:journal"] });
  expect(await readTable(client)).toEqual(await readTable(source.client));
});

test("a restore fails with ScratchFailed if it cannot create the scratch directory", async () => {
  const scratchDir = join(bench.source.paths(/table.json$/)[0] as string, "below");
  expect(await failureOf(bench.restore({ scratchDir }))).toMatch(
    /^1 ScratchFailed: .*below.*pass another --scratch-dir/,
  );
  expect(await bench.client.ask("DBSIZE")).toBe(0);
});

test.runIf(canMount())(
  "a restore fails with ScratchFull at whichever stage the scratch disk fills up, and resumes on a larger disk",
  async () => {
    const random = () => Buffer.from(crypto.getRandomValues(new Uint8Array(50_000)));
    await bench.source.client.askAll(Array.from({ length: 60 }, () => ["RPUSH", LAST, random()]));
    await bench.source.seal();
    // The log needs 3 MB three times: as a scratch file, in the binlog and in the database. So try three disk sizes.
    for (const sizeMib of [1, 4, 7]) {
      const disk = new SmallDisk(join(bench.scratchDir, "small"), sizeMib);
      try {
        const failure = await failureOf(bench.restore({ scratchDir: disk.path }));
        expect(failure).toMatch(
          sizeMib === 1 ? /^1 ScratchFull: the restore needs/ : /^1 ScratchFull: the scratch disk of .* is full/,
        );
        expect(readdirSync(disk.path)).toEqual([]);
      } finally {
        disk.remove();
      }
    }
    await bench.restore();
    expect(await bench.client.ask("LLEN", LAST)).toBe(63);
  },
);

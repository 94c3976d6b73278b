/** `pika restore --match` and `--database`: which keys come back, what is read for them, and what the output says. */

import { randomBytes } from "node:crypto";
import { readdirSync } from "node:fs";
import { expect, onTestFinished, test, vi } from "vitest";
import { ArchiveReader } from "../../../backup/restore/archive-reader.ts";
import { Prng } from "../../../node/base/prng.ts";
import { SlotReplica } from "../../../node/shard/replica/slot-replica.ts";
import { markMoment } from "../../support/backup/archived-node.ts";
import { type BenchShapes, failureOf, type RestoreBench, startBench } from "../../support/backup/restore-bench.ts";
import { readTable } from "../../support/clients/common-calls.ts";
import type { Command } from "../../support/clients/resp-client.ts";
import { drawValue } from "../../support/commands/random-values.ts";
import { seeds } from "../../support/random-budget.ts";
import { waitFor } from "../../support/wait-for.ts";

const FAR_MS = 4_000_000_000_000;
const times = <Item>(count: number, make: (index: number) => Item) => Array.from({ length: count }, (_, i) => make(i));

let bench: RestoreBench;

async function archive(base: readonly Command[], log: readonly Command[] = []): Promise<void> {
  await bench.source.client.askAll(base);
  await bench.source.copy();
  await bench.source.client.askAll(log);
  await bench.source.seal();
}

const SHAPES: readonly BenchShapes[] = [
  { sourceSplitKeys: ["k2", "k5"], targetSlots: 2 },
  { sourceSlots: 1, targetSlots: 4 },
  { sourceSplitKeys: ["k15", "k3"], targetSplitKeys: ["k1", "k1\0", "k25"] },
];
const SELECTIONS = [
  { match: ["k1*"], test: /^\d+ k1/ },
  { match: ["k7", "k2?"], database: 1, test: /^1 k(7|2.)$/ },
  { match: ["k12", "k3", "k29"], test: /^\d+ k(12|3|29)$/ },
  { database: 2, test: /^2 / },
];

test.each(seeds({ first: 1, count: 2 }))(
  "a partial restore restores exactly the selected keys, as of the requested time (seed %i)",
  async (seed) => {
    const random = new Prng(seed);
    bench = await startBench(SHAPES[seed % SHAPES.length]);
    const { source, client } = bench;
    const anyKey = () => `k${random.nextBelow(30)}`;
    for (const database of [2, 1, 0]) {
      await source.client.askAll([
        ["SELECT", database],
        ...times(30, (i) => drawValue(random, `k${i}`, [1, 5, 140])).flat(),
      ]);
    }
    await source.client.askAll([["FUNCTION", "LOAD", "#!lua name=f\nredis.register_function('f', function() end)"]]);
    await source.copy();
    const drawChange = () =>
      [
        ["SET", anyKey(), "new", "PXAT", FAR_MS],
        ["DEL", anyKey()],
        ["APPEND", anyKey(), "more"],
        ["RENAME", anyKey(), anyKey()],
        ["COPY", anyKey(), anyKey(), "DB", random.nextBelow(3), "REPLACE"],
        ["MOVE", anyKey(), random.nextBelow(3)],
        ["SELECT", random.nextBelow(3)],
      ][random.nextBelow(7)] as Command;
    for (const [round, { test, ...selection }] of SELECTIONS.entries()) {
      await Promise.all(times(10, drawChange).map((command) => source.client.call(command)));
      if (round === 3) await source.client.askAll([["SWAPDB", 0, 2]]);
      const time = new Date(await markMoment()).toISOString();
      const wanted = Object.entries(await readTable(source.client)).filter(([name]) => test.test(name));
      await source.client.askAll([["SET", "k12", "after the moment"]]);
      await source.seal();
      await client.askAll([["FLUSHALL"], ["SET", "live", "1"]]);
      const before = await readTable(client);
      expect(await failureOf(bench.restore({ ...selection, time }))).toMatch(/^no failure|^2 NoMatchingKeys/);
      expect(await readTable(client)).toEqual({ ...before, ...Object.fromEntries(wanted) });
      expect(bench.output).toContain(`restored ${wanted.length} key`);
    }
    expect(readdirSync(bench.scratchDir)).toEqual([]);
  },
);

test("a partial restore keeps existing keys unless --replace is given, and a dry run predicts the result", async () => {
  bench = await startBench({ sourceSlots: 1 });
  await archive([["MSET", "a1", "old", "a2", "old", "b", "old"]]);
  const { client } = bench.source;
  await client.askAll([["MULTI"], ["SET", "a3", "old", "PX", 5], ["PEXPIRETIME", "a3"]]);
  const [, soonMs] = (await client.ask("EXEC")) as [string, number];
  const time = new Date(soonMs - 5).toISOString();
  await bench.source.seal();
  await bench.client.askAll([["SET", "a1", "live"]]);
  await waitFor(() => Date.now() > soonMs);
  const run = async (options: Parameters<RestoreBench["restore"]>[0]) => {
    bench.output = "";
    await bench.restore({ match: ["a*"], time, ...options });
    return [
      bench.output.replace(/^(finding|source|moment|reading|restoring).*\n/gm, ""),
      await bench.client.ask("MGET", "a1", "a2", "a3", "b"),
    ];
  };
  const expired = '1 key expired since that moment (--expiries shift or drop restores them): "a3"\n';
  const kept = '1 key that the target has (--replace overwrites): "a1"\n';
  const dry = "dry run: nothing was written\n";
  expect(await run({ dryRun: true })).toEqual([
    `would restore 1 key: "a2"\nwould keep ${kept}${expired}${dry}`,
    ["live", null, null, null],
  ]);
  expect((await run({ dryRun: true, replace: true }))[0]).toContain('would replace 1 key that the target has: "a1"');
  expect((await run({ dryRun: true, targetUrl: undefined }))[0]).toContain("would restore 2 keys");
  expect(await run({})).toEqual([`restored 1 key: "a2"\nkept ${kept}${expired}`, ["live", "old", null, null]]);
  expect((await run({ replace: true, expiries: "drop" }))[1]).toEqual(["old", "old", "old", null]);
  expect([await bench.client.ask("PTTL", "a3"), await bench.client.ask("DBSIZE")]).toEqual([-1, 3]);
});

test("a partial restore fails if its selection matches no key, or if its options conflict", async () => {
  bench = await startBench();
  await archive([["MSET", "a", "1", "gone", "1"]], [["DEL", "gone"]]);
  for (const [options, error] of [
    [{ match: ["a", "gone"] }, /^2 NoMatchingKeys: the table had no key that matches "gone" at 2/],
    [{ database: 3 }, /^2 NoMatchingKeys: database 3 had no key at 2/],
    [{ replace: true }, /^2 InvalidOption: --replace needs --match or --database/],
    [{ match: ["a"], once: true }, /^2 InvalidOption: --once cannot/],
  ] as const) {
    expect(await failureOf(bench.restore(options))).toMatch(error);
  }
  expect(await bench.client.ask("KEYS", "*")).toEqual(["a"]);
});

test("a failed partial restore prints the absolute --time to retry with, so that the retry restores the same moment", async () => {
  bench = await startBench();
  await archive([["SET", "a", "1"]]);
  bench.filter = (text) => (text.includes("EXISTS") ? undefined : text);
  expect(await failureOf(bench.restore({ match: ["a"], patience: 0 }))).toMatch(/^1 GaveUp/);
  const [, moment] = /^moment: (.+)$/m.exec(bench.output) ?? [];
  expect(bench.output).toContain(`not finished: run the command again with --time ${moment} to restore the other keys`);
});

test("a restore of one key reads only a few base copy parts, and replays the log only if that key needs it", async () => {
  bench = await startBench({ sourceSlots: 2 });
  await archive(
    [
      ...times(800, (i) => ["SET", `{t}${i}`, randomBytes(8000)]),
      ["RPUSH", "{t}list", ...times(500, String)],
      ["SET", "elsewhere", "1"],
    ],
    [
      ["APPEND", "{t}1", "x"],
      ["SET", "{t}2", "new"],
    ],
  );
  const partCount = bench.source.paths(/base\/.*\/\d{6}$/).length;
  const [reads, replays] = [
    vi.spyOn(ArchiveReader.prototype, "readPart"),
    vi.spyOn(SlotReplica.prototype, "appendFromLeader"),
  ];
  onTestFinished(() => void vi.restoreAllMocks());
  const all = await readTable(bench.source.client);
  for (const [key, isReplayed] of [
    ["{t}2", false],
    ["{t}500", false],
    ["{t}list", false],
    ["{t}1", true],
  ] as const) {
    reads.mockClear();
    await bench.restore({ match: [key], database: 0 });
    expect([reads.mock.calls.length < partCount / 2, replays.mock.calls.length > 0]).toEqual([!isReplayed, isReplayed]);
    expect((await readTable(bench.client))[`0 ${key}`]).toEqual(all[`0 ${key}`]);
  }
  bench.output = "";
  await bench.restore({ match: ["{t}79?"] });
  expect(bench.output).toMatch(/reading: 1 of 2 slots.*restored 10 keys: .* and 5 more/s);
});

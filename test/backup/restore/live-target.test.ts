/** Tests a partial restore into a table that clients are using: lost replies, late commands, large values, users and quotas. */

import { expect, onTestFinished, test } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";
import { Prng } from "../../../node/base/prng.ts";
import { Quotas } from "../../../node/quota/quotas.ts";
import { failureOf, type RestoreBench, startBench } from "../../support/backup/restore-bench.ts";
import { readTable } from "../../support/clients/common-calls.ts";
import type { Command } from "../../support/clients/resp-client.ts";
import { startThreeNodes } from "../../support/nodes/server-harness.ts";
import { waitFor } from "../../support/wait-for.ts";

const FAR_MS = 4_000_000_000_000;
const LARGE: readonly Command[] = [
  ["HSET", "app:large", ...Array.from({ length: 300 }, (_, i) => [`f${i}`, "v".repeat(4000)]).flat()],
  ["HPEXPIREAT", "app:large", FAR_MS - 1, "FIELDS", 1, "f7"],
  ["PEXPIREAT", "app:large", FAR_MS],
];
const SMALL: readonly Command[] = [
  ["MSET", "{t}a", "old", "{t}b", "old", "{t}c", "old"],
  ["RPUSH", "{t}d", "old"],
];

let bench: RestoreBench;

async function start(commands: readonly Command[], targetSplitKeys?: string[]): Promise<void> {
  bench = await startBench({ sourceSlots: 1, ...(targetSplitKeys && { targetSplitKeys }) });
  await bench.source.client.askAll(commands);
  await bench.source.copy();
  await bench.source.seal();
}

/** Intercepts the first chunk from the restore that contains `marker`, and passes it to `act` instead of the target. */
function interceptOnce(marker: string, act: (text: string) => Promise<string | undefined>): void {
  bench.filter = (text) => {
    if (!text.includes(marker)) return text;
    bench.filter = (later) => later;
    return act(text);
  };
}

/**
 * Lets the target execute the first chunk that contains `marker`, but drops the replies.
 * Then runs `meanwhile`, and breaks the restore's connections.
 */
function loseReply(marker: string, meanwhile: () => Promise<unknown>, change = (text: string) => text): void {
  interceptOnce(marker, async (text) => {
    const { entryCount } = bench.target;
    bench.dropsReplies = true;
    void waitFor(() => bench.target.entryCount > entryCount).then(async () => {
      await meanwhile();
      bench.breakConnections();
      bench.dropsReplies = false;
    });
    return change(text);
  });
}

const readKeys = async () => ((await bench.client.ask("KEYS", "*")) as string[]).sort();

test.each([false, true])(
  "a partial restore that retries after a lost reply does not undo a client's SET or DEL (replace: %s)",
  async (replace) => {
    await start(SMALL);
    await bench.client.askAll([["SET", "{t}c", "live"]]);
    loseReply("{t}a\r\n$3\r\nold", () =>
      bench.client.askAll([
        ["SET", "{t}a", "client"],
        ["DEL", "{t}b"],
      ]),
    );
    await bench.restore({ match: ["{t}*"], replace });
    expect(await bench.client.ask("MGET", "{t}a", "{t}b", "{t}c")).toEqual(["client", null, replace ? "old" : "live"]);
    expect(bench.output).toMatch(
      replace ? /trying again.*restored 4 keys/s : /trying again.*restored 3 keys.*kept 1 key/s,
    );
    expect(await readKeys()).toEqual(["{t}a", "{t}c", "{t}d"]);
  },
);

test("a partial restore reports a key that the target refused, even if the reply to that transaction was lost", async () => {
  await start(SMALL);
  const spoil = (text: string) => text.replace(/(RESTORE.*?)old/s, "$1bad");
  loseReply("RESTORE\r\n$4", async () => void Object.assign(bench, { filter: spoil }), spoil);
  expect(await failureOf(bench.restore({ match: ["*"] }))).toBe("3 KeysNotRestored: 1 key could not be restored");
  expect(bench.output).toMatch(/restored 3 keys.*not restored: "{t}d": .*payload/s);
});

test("a partial restore keeps a key that a client creates just before the restore writes it", async () => {
  await start(SMALL);
  interceptOnce("{t}a\r\n$3\r\nold", (text) => bench.client.askAll([["SET", "{t}a", "client"]]).then(() => text));
  await bench.restore({ match: ["*"] });
  expect(await bench.client.ask("MGET", "{t}a", "{t}b")).toEqual(["client", "old"]);
  expect(bench.output).toMatch(/restored 3 keys.*kept 1 key .*"{t}a"/s);
});

test("a delayed transaction of a partial restore has no effect if it arrives after its own retry", async () => {
  await start(SMALL);
  const late = Promise.withResolvers<void>();
  interceptOnce("{t}a\r\n$3\r\nold", async (text) => {
    bench.breakConnections("near");
    await late.promise;
    return text;
  });
  await bench.restore({ match: ["*"], replace: true });
  await bench.client.askAll([["SET", "{t}a", "client"]]);
  const countExecs = async () =>
    /cmdstat_exec:calls=(\d+)/.exec(String(await bench.client.ask("INFO", "commandstats")))?.[1];
  const before = await countExecs();
  late.resolve();
  await waitFor(async () => (await countExecs()) !== before);
  expect([await bench.client.ask("GET", "{t}a"), await bench.client.ask("DBSIZE")]).toEqual(["client", 4]);
});

test("a partial restore creates a large value atomically and only once, with its expiries", async () => {
  await start(LARGE, ["app", "b"]);
  const seen = new Set<unknown>();
  bench.filter = async (text) => {
    seen.add(await bench.client.ask("HLEN", "app:large"));
    for (const key of await readKeys()) seen.add((await bench.client.ask("PTTL", key)) === -1);
    return text;
  };
  await bench.restore({ match: ["app:large"] });
  expect(seen).toEqual(new Set([0, 300, false]));
  expect(await readTable(bench.client)).toEqual(await readTable(bench.source.client));
  loseReply("RENAME", () => bench.client.askAll([["DEL", "app:large"]]));
  await bench.restore({ match: ["app:large"], replace: true });
  expect(bench.output).toMatch(/trying again.*restored 1 key/s);
  expect(await readKeys()).toEqual([]);
});

test("a partial restore rewrites a large value if its work key is lost, and leaves no work key after Ctrl-C", async () => {
  await start(LARGE);
  interceptOnce("WATCH\r\n$6", async (text) => bench.client.askAll([["FLUSHALL"]]).then(() => text));
  await bench.restore({ match: ["app:large"] });
  expect(await bench.client.ask("HLEN", "app:large")).toBe(300);
  const stop = new AbortController();
  interceptOnce("WATCH\r\n$6", async () => void stop.abort(new Error("Ctrl-C")));
  expect(await failureOf(bench.restore({ match: ["*"], replace: true }, stop.signal))).toContain("Ctrl-C");
  expect(await readKeys()).toEqual(["app:large"]);
});

async function limitTarget(quota: object): Promise<void> {
  const { calls, plane } = bench.target;
  const world = { calls, shards: plane.executors, engine: plane.engine, random: new Prng(1), fatal() {} };
  const quotas = new Quotas({ sketchBytes: 0 }, { ...world, clock: new SystemClock() });
  onTestFinished(() => quotas.stop());
  await quotas.start();
  const { topology } = calls.routes;
  const tables = new Map([...topology.tables].map(([id, one]) => [id, { ...one, quota }]));
  calls.tables.update({ ...topology, tables });
}

/** Makes the target refuse the commands that match, as if the user lacked the right to them. */
function refuse(names: RegExp): void {
  bench.filter = (text) => text.replaceAll(names, (name) => "X".repeat(name.length));
}

test("a partial restore reports evictions to a user who may not run INFO", async () => {
  await start(Array.from({ length: 200 }, (_, i) => ["SET", `k${i}`, "v".repeat(1000)]));
  await limitTarget({ maxBytes: 100_000, evictionPolicy: "allkeys-random" });
  refuse(/\bINFO\b/g);
  expect(await failureOf(bench.restore({ database: 0 }))).toMatch(/^3 KeysEvicted: .*the target has evicted keys/);
});

test("a partial restore succeeds without INFO, but not if it cannot count evictions at all", async () => {
  await start(SMALL);
  refuse(/\bINFO\b/g);
  await bench.restore({ database: 0 });
  refuse(/\b(INFO|LOGS)\b/g);
  expect(await failureOf(bench.restore({ database: 0, replace: true }))).toMatch(/^3 KeysEvicted: .*not be counted/);
});

test("if a large value exceeds the quota, a partial restore still restores the other keys", async () => {
  await start([...LARGE, ...SMALL]);
  await limitTarget({ maxBytes: 100_000 });
  expect(await failureOf(bench.restore({ database: 0 }))).toBe("3 KeysNotRestored: 1 key could not be restored");
  expect(bench.output).toMatch(/restored 4 keys.*not restored: "app:large": the target has no room for it/s);
  expect(await readKeys()).toEqual(["{t}a", "{t}b", "{t}c", "{t}d"]);
});

test.each([{ database: 0 }, {}])(
  "a restore reports a key whose oversized element makes the target close the connection: %j",
  async (options) => {
    await start([["RPUSH", "huge", "#".repeat(1_100_000)], ...SMALL]);
    bench.filter = (text) => (text.includes("####") ? undefined : text);
    expect(await failureOf(bench.restore(options))).toMatch(
      "database" in options ? /^3 KeysNotRestored/ : /^2 KeyRefused/,
    );
    expect(bench.output).toMatch(/restored (only )?4 keys.*not restored: "huge": the target does not take a piece/s);
    expect((await readKeys()).filter((key) => key !== "pika-restore:journal")).toHaveLength(4);
  },
);

test("a partial restore by an ACL user restores only the keys that the user's key patterns allow", async () => {
  await start([
    ...LARGE,
    [
      "MSET",
      "exact",
      "1",
      "app:{",
      "1",
      "other",
      "1",
      ...Array.from({ length: 40 }, (_, i) => [`app:${i}`, "1"]).flat(),
    ],
  ]);
  const cluster = await startThreeNodes();
  const restore = (rules: string) => {
    cluster.setRules("app", rules);
    return failureOf(
      bench.restore({ database: 0, targetUrl: `redis://orders_app:pw@127.0.0.1:${cluster.node(0).port}` }),
    );
  };
  expect(await restore("+@all -multi ~*")).toMatch(/^2 CommandDenied: .*'multi'.*needs the rules/);
  expect(await restore("+@read +@write +@transaction +@connection +time ~app:* ~exact")).toMatch(
    /^3 KeysNotRestored: 1 key/,
  );
  expect(bench.output).toMatch(/restored 43 keys.*\nnot restored: "other": .*NOPERM/);
  expect(await (await cluster.owner()).pipeline("DBSIZE", "HLEN app:large")).toEqual([43, 300]);
});

/** Tests that each check accepts a correct history, and rejects the incorrect histories that it is meant to catch. */

import { expect, test } from "vitest";
import { outcomeUnknownText, REPLY_LOST, UNCONFIRMED_WRITE } from "../../../node/calls/replies/refusals.ts";
import { CHECKS, compareRestored, findStaleCaches } from "./checks.ts";
import type { Episode, SwarmOperation } from "./episode.ts";
import { INTERRUPTED, type TablePromise, UNDISTURBED } from "./promises.ts";

const START_MS = 100_000;

/** An operation in the given second of the step. */
function at(second: number, fields: Partial<SwarmOperation>): SwarmOperation {
  const times = { sentMs: START_MS + 1000 * second, endedMs: START_MS + 1000 * second + 10 };
  return {
    kind: "write",
    table: "one",
    key: "k",
    node: "0",
    mayReadStale: false,
    outcome: "done",
    value: 0,
    ...times,
    ...fields,
  };
}

const read = (second: number, value: number, fields = {}) => at(second, { kind: "read", value, ...fields });
const failed = (outcome: SwarmOperation["outcome"], error: string) => at(5, { value: 9, outcome, error });
/** The step's own writes. The sequence already holds 1, written a minute earlier, and 2, written just before the step. */
const WRITES = [at(1, { value: 3, length: 3 }), at(3, { value: 4, length: 4 })];

interface Change extends Partial<Episode> {
  readonly more?: readonly SwarmOperation[];
  readonly after?: readonly number[];
  readonly promise?: Partial<TablePromise>;
  readonly expires?: boolean;
}

/** A connection to node 0 is closed in second 5, and a node restarts between the given seconds. */
const closedWith = (node: string, since: number, until: number): Change => ({
  more: [failed("broken", "closed")],
  outages: [{ node, sinceMs: START_MS + 1000 * since, untilMs: START_MS + 1000 * until }],
});

/** A counter got two acknowledged writes, one with an unknown outcome, and one that was refused. */
const counted = (count: number): Change => ({
  more: (["done", "done", "unknown", "refused"] as const).map((outcome) => at(1, { key: "c", outcome })),
  counters: [{ table: "one", key: "c", count }],
});

const IN_DOUBT = failed("unknown", outcomeUnknownText("the link broke"));

/** A forwarded write fails in second 5, in a table with receipts. The last write before it has succeeded in second 3. */
const doubted = (fields: Partial<SwarmOperation> = {}): Change => ({
  more: [{ ...IN_DOUBT, ...fields }],
  promise: { ...INTERRUPTED, knowsOutcomes: true },
});

function findFailing({ more = [], after = [1, 2, 3, 4], promise, expires = false, ...rest }: Change): string[] {
  const operations = [...WRITES, ...more];
  const episode: Episode = {
    startMs: START_MS,
    starvedMs: Number.POSITIVE_INFINITY,
    operations,
    hit: [],
    outages: [],
    extraErrors: [],
    hasReceiptGap: false,
    saved: new Set(),
    exits: [],
    damaged: [],
    counters: [],
    replicated: new Set(),
    memoryShares: new Map(),
    warmingMismatches: new Map([["node-0", 0]]),
    writtenMs: new Map([
      [1, START_MS - 60_000],
      [2, START_MS - 500],
      ...WRITES.map(({ value, endedMs }): [number, number] => [value, endedMs]),
    ]),
    sequences: [{ table: "one", key: "k", expires, before: [1, 2], after }],
    promises: new Map([["one", { ...UNDISTURBED, ...promise }]]),
    ...rest,
  };
  return Object.entries(CHECKS).flatMap(([name, check]) => (check(episode).length > 0 ? name : []));
}

const CASES: readonly (readonly [string, Change, keyof typeof CHECKS | "nothing"])[] = [
  ["a right history", { more: [read(0, 2), read(2, 3), read(4, 4)] }, "nothing"],
  ["a counter has its acknowledged writes", counted(2), "nothing"],
  ["a counter also has the uncertain write", counted(3), "nothing"],
  ["a counter lacks a write", counted(1), "wrong count"],
  ["a counter lacks a write that may be lost", { ...counted(1), promise: { loss: "saved" } }, "nothing"],
  ["a counter has a write too many", counted(4), "wrong count"],
  ["an acknowledged write is missing", { after: [1, 2, 3] }, "lost write"],
  ["a lost write is saved, where nothing may be lost", { after: [1, 2, 3], saved: new Set([4]) }, "lost write"],
  [
    "a lost write had reached the followers",
    { after: [1, 2, 3], promise: { loss: "saved" }, saved: new Set([4]), replicated: new Set([4]) },
    "lost write",
  ],
  ["a lost write is not saved", { after: [1, 2, 3], promise: { loss: "saved" } }, "lost write"],
  ["a lost write is saved", { after: [1, 2, 3], promise: { loss: "saved" }, saved: new Set([4]) }, "nothing"],
  [
    "an earlier step's write is lost and saved",
    { after: [1], promise: { loss: "saved" }, saved: new Set([2, 3, 4]) },
    "lost write",
  ],
  ["this step's writes go with a disk", { after: [1, 2], promise: { loss: "recent" } }, "nothing"],
  ["an earlier step's write goes with a disk", { after: [1], promise: { loss: "recent" } }, "lost write"],
  ["the last seconds were unsynced", { after: [1], promise: { loss: "unsynced" } }, "nothing"],
  ["the last minute was unsynced", { after: [], promise: { loss: "unsynced" } }, "lost write"],
  ["nothing was ever synced", { after: [], promise: { loss: "any" } }, "nothing"],
  ["a key expires early", { after: [], expires: true }, "lost write"],
  [
    "a key expires on its only node, whose clock is ahead",
    { after: [], expires: true, promise: { mayExpire: true } },
    "nothing",
  ],
  ["a key without an expiry vanishes there", { after: [], promise: { mayExpire: true } }, "lost write"],
  ["a write is doubled", { after: [1, 2, 3, 4, 4] }, "wrong order"],
  ["two writes change places", { after: [1, 2, 4, 3] }, "wrong order"],
  ["earlier writes change places", { after: [2, 1, 3, 4] }, "wrong order"],
  [
    "a refused write is executed",
    { more: [failed("refused", "TRYAGAIN")], after: [1, 2, 3, 4, 9], promise: INTERRUPTED },
    "wrong order",
  ],
  [
    "a write with an unknown outcome is executed",
    { more: [failed("unknown", "ERR outcome unknown")], after: [1, 2, 3, 4, 9], promise: INTERRUPTED },
    "nothing",
  ],
  ["a read is stale", { more: [read(4, 3)] }, "wrong order"],
  ["a read finds nothing", { more: [read(0, 0)] }, "wrong order"],
  ["a read after READONLY is stale", { more: [read(4, 3, { mayReadStale: true })] }, "nothing"],
  ["a number appears that nobody wrote", { after: [1, 2, 3, 4, 7] }, "phantom"],
  ["a read returns what nobody wrote", { more: [read(4, 7)] }, "phantom"],
  [
    "a consistent table shows an uncommitted write",
    { more: [failed("broken", "closed"), read(6, 9)], promise: { ...INTERRUPTED, readsLast: true } },
    "phantom",
  ],
  [
    "the follower of a consistent table does",
    {
      more: [failed("broken", "closed"), read(6, 9, { mayReadStale: true })],
      promise: { ...INTERRUPTED, readsLast: true, followerReadsLast: true },
    },
    "phantom",
  ],
  [
    "the follower of a synchronous table does",
    {
      more: [failed("broken", "closed"), read(6, 9, { mayReadStale: true })],
      promise: { ...INTERRUPTED, readsLast: true, followerReadsLast: false },
    },
    "nothing",
  ],
  ["an asynchronous table does", { more: [failed("broken", "closed"), read(6, 9)], promise: INTERRUPTED }, "nothing"],
  [
    "a reply contradicts itself",
    { more: [{ ...failed("unknown", "EXEC ran on"), isWrong: true }], promise: INTERRUPTED },
    "wrong reply",
  ],
  ["another table gets an error", { more: [failed("refused", "TRYAGAIN")] }, "error"],
  ["another table's connection is closed", { more: [failed("broken", "closed")] }, "error"],
  ["an error follows starvation", { more: [failed("refused", "TRYAGAIN")], starvedMs: START_MS + 4000 }, "nothing"],
  ["an error precedes it", { more: [failed("refused", "TRYAGAIN")], starvedMs: START_MS + 6000 }, "error"],
  ["a connection to the victim is closed", { more: [failed("broken", "closed")], hit: ["node-0"] }, "nothing"],
  ["a connection to a restarting node is closed", closedWith("node-0", 4, 6), "nothing"],
  ["it is closed after the restart", closedWith("node-0", 2, 4), "error"],
  ["it is closed before the restart", closedWith("node-0", 6, 8), "error"],
  ["it is closed while another node restarts", closedWith("node-1", 4, 6), "error"],
  ["an error does not fit the fault", { more: [failed("refused", "OOM no room")], promise: INTERRUPTED }, "error"],
  [
    "an error fits the fault",
    { more: [failed("refused", "OOM no room")], promise: INTERRUPTED, extraErrors: ["OOM"] },
    "nothing",
  ],
  ["a surviving node does not know an outcome", doubted(), "unknown outcome"],
  ["it does not know an errand's", { ...doubted(), more: [], errand: { ...IN_DOUBT, key: "e" } }, "unknown outcome"],
  [
    "it closes the connection of a pop",
    doubted({ outcome: "broken", error: "closed", isPop: true }),
    "unknown outcome",
  ],
  ["it gives up before a leader is due", doubted({ endedMs: START_MS + 10_400 }), "unknown outcome"],
  ["no leader returns in time", doubted({ endedMs: START_MS + 10_600 }), "nothing"],
  ["the victim does not know an outcome", { ...doubted(), hit: ["node-0"] }, "nothing"],
  ["a table without receipts does not know one", { ...doubted(), promise: INTERRUPTED }, "nothing"],
  ["a snapshot has replaced the receipts", { ...doubted(), hasReceiptGap: true }, "nothing"],
  ["the client's own node loses its lease", doubted({ error: UNCONFIRMED_WRITE }), "nothing"],
  ["a reply is too large for its receipt", doubted({ error: REPLY_LOST }), "nothing"],
  ["a process is killed by somebody else", { exits: [{ name: "node-1", how: "SIGKILL" }], hit: ["node-0"] }, "crash"],
  ["the victim fails when it starts", { exits: [{ name: "node-0", how: "exit code 1" }], hit: ["node-0"] }, "crash"],
  ["the victim is killed", { exits: [{ name: "node-0", how: "SIGKILL: it was killed" }], hit: ["node-0"] }, "nothing"],
  ["a node stays within its memory limit", { memoryShares: new Map([["node-0", 0.99]]) }, "nothing"],
  ["a node exceeds it", { memoryShares: new Map([["node-0", 1.01]]) }, "memory"],
  ["a warmed record differs from the stored one", { warmingMismatches: new Map([["node-1", 1]]) }, "warming"],
  ["a damaged node exits", { exits: [{ name: "node-0", how: "exit code 1" }], damaged: ["node-0"] }, "nothing"],
];

test.each(CASES)("%s", (_, change, wanted) => {
  expect(findFailing(change)).toEqual(wanted === "nothing" ? [] : [wanted]);
});

test("every check has a history that fails it", () => {
  expect(Object.keys(CHECKS).filter((name) => !CASES.some(([, , wanted]) => wanted === name))).toEqual([]);
});

test("a tracking client may cache only the last number", () => {
  const cached = [2, 1, 0].map((value) => ({ client: "reader", key: "k", value }));
  expect(findStaleCaches(cached, new Map([["k", [1, 2]]]))).toEqual(["reader still caches 1", "reader still caches 0"]);
});

test("a restore must have no write more and no write less", () => {
  expect(compareRestored("k", [1, 2], [1, 2])).toEqual([]);
  for (const restored of [[1], [1, 2, 3], [2, 1]]) expect(compareRestored("k", [1, 2], restored)).toHaveLength(1);
});

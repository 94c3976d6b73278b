import { expect, test } from "vitest";
import type { NodeReply, StatusReply, TableReply } from "../../../../node/meta/api/manager-api.ts";
import { Output } from "../../../../operator/cli/output.ts";
import { runStatus, type StatusOptions, type StatusSource } from "../../../../operator/cli/status/status.ts";
import { makeFinding } from "../../../../operator/diagnosis/finding.ts";
import { withFindings } from "../../../support/managers/diagnosed-replies.ts";
import { leads, memberReply } from "../../../support/operator/cluster-observations.ts";

function sourceOf(over: Partial<StatusReply>, node: Partial<NodeReply>, table: Partial<TableReply>): StatusSource {
  const status = leads(1, over).status;
  const addresses = { announceHost: "127.0.0.1", announcePort: 9221, load: null };
  const slots = { total: 8, withLeader: 8, underReplicated: 0, lost: 0 };
  const tables = [
    { name: "t", mode: "Synchronous", slots, replicas: 1, spec: { passwordHashes: [] }, keys: 0, bytes: 0, ...table },
  ];
  const nodes = [memberReply("n", { ...addresses, ...node })];
  const replies = withFindings({ status, nodes, tables: tables as unknown as TableReply[] });
  return {
    status: async () => replies.status,
    nodes: async () => nodes,
    tables: async () => replies.tables,
    backups: async () => ({ backups: [], isHeldKnown: true }),
  };
}

async function printText(source: StatusSource, options: Partial<StatusOptions> = {}): Promise<string> {
  let text = "";
  const write = (more: string) => {
    text += more;
  };
  const target = { program: "pika", flags: [] } as const;
  await runStatus(source, { isJson: false, target, ...options }, new Output({ isTty: false, columns: 80, write }));
  return text;
}

async function print(...parts: Parameters<typeof sourceOf>): Promise<string[][]> {
  return (await printText(sourceOf(...parts))).split("\n").map((line) => line.split(/\s{2,}/));
}

test("status shows the state of the cluster, its nodes and its tables", async () => {
  const lines = await print({ isReady: true }, { isReady: true }, { isReady: true });
  expect(lines[0]).toContain("ready");
  expect(lines.find(([name]) => name === "n")).toContain("ready");
  expect(lines.find(([name]) => name === "t")).toEqual(expect.arrayContaining(["yes", "NONE"]));
});

test.each([
  [9, 9, /^features {2}level 9: all features of version 0.9.0 are on; older versions cannot run this cluster$/m],
  [8, 9, /level 8: all features of version 0.8.0 are on; .*level 9 follows .*unless spec.featureLevel/],
  [99, 99, /level 99: the cluster is newer than this program/],
])(
  "status explains feature level %i under a manager that supports level %i",
  async (featureLevel, maxFeatureLevel, line) => {
    expect(await printText(sourceOf({ featureLevel, maxFeatureLevel }, {}, {}))).toMatch(line);
  },
);

test("status shows when a disk will be full, if there is a forecast", async () => {
  const diskForecast = { bytesPerDay: 1e9, fullInSeconds: 12 * 86_400, basisSeconds: 86_400 };
  expect(await print({}, { diskForecast }, {})).toContainEqual(["disks", "at the present rate, n is full in 12 days"]);
  expect(await printText(sourceOf({}, {}, {}))).not.toContain("disks");
});

test("status puts problems and their remedies first and notes last, in text and JSON", async () => {
  const slots = { total: 8, withLeader: 0, underReplicated: 8, lost: 8 };
  const quota = { isFull: true, isThrottled: false, opsPerSecond: 0, evictedKeys: 0 };
  const source = sourceOf({}, { isAlive: false }, { slots, quota });
  const processFindings = [makeFinding("PodNotReady", { title: "", text: "pod \u001b[2J\nerror: forged" })];
  const target = { program: "kubectl pika", flags: ["-n", "shop"] } as const;
  const text = await printText(source, { processFindings, target });
  expect(text).toMatch(/^error: table t: 8 of 8 slots .*\n {2}remedy: `kubectl pika accept-loss t -n shop`/);
  expect(text).toMatch(/^error: n is down.*^error: table t: .*OOM.*^warning: pod .*^cluster .*^n .* down .*^note: /ms);
  expect(text).toContain("pod \\x1b[2J\\nerror: forged\n");
  const json = JSON.parse(await printText(source, { processFindings, isJson: true }));
  expect(Object.keys(json)).toEqual(["status", "nodes", "tables", "findings"]);
  expect(json.findings.map(({ reason }: { reason: string }) => reason)).toEqual([
    "SlotsLost",
    "NodeDown",
    "TableFull",
    "PodNotReady",
    "SingleReplica",
  ]);
});

test("status shows a blocked node as busy, with the table and command", async () => {
  const busy = { durationMs: 4000, table: "t", command: "LTRIM", within: "EVAL" };
  const text = await printText(sourceOf({}, { isAlive: false, busy }, {}));
  expect(text).toMatch(/^warning: n is busy.* LTRIM \(in EVAL\) on table t.*^n .* busy /ms);
  expect(text).not.toContain("n is down");
});

test("status shows a node's executedPerSecond, and falls back to opsPerSecond if the node does not report it", async () => {
  const load = { opsPerSecond: 7, connectedClients: 0, memoryBytes: 0, diskBytes: 0, tables: [] };
  const rateOf = async (node: Partial<NodeReply>) => (await print({}, node, {})).find(([name]) => name === "n")?.[6];
  expect(await rateOf({ load: { ...load, executedPerSecond: 900 } })).toBe("900");
  expect(await rateOf({ load })).toBe("7");
  expect(await rateOf({ load, isAlive: false })).toBe("-");
});

test("status shows states as unknown while the manager is newly elected", async () => {
  const settling = { isReady: false, isSettling: true };
  const lines = await print(settling, { ...settling, isAlive: false }, settling);
  expect(lines.find(([name]) => name === "cluster")).toContain("not known yet");
  expect(lines.find(([name]) => name === "n")).toContain("unknown");
  expect(lines.find(([name]) => name === "t")).toContain("?");
  expect(lines.flat()).toContain("note: this manager was just elected");
});

test("status warns about a node with a wrong clock and about slots whose time is in the future, and shows each offset", async () => {
  const clock = { offsetMs: 600_000, machines: 3, isWrong: true };
  const slotsAhead = [{ table: "t", count: 2, slots: [1, 5], aheadMs: 60_000 }];
  const load = { opsPerSecond: 0, connectedClients: 0, memoryBytes: 0, diskBytes: 0, tables: [], clock, slotsAhead };
  expect((await print({}, { load }, {})).join("\n")).toMatch(
    /warning: the clock of n .*n: 600 s ahead of the median of 3.*warning: the time of slots t\/1, t\/5 .*t: up to 60 s ahead/s,
  );
});

test("status shows evicted leaders, a revoked lease, tables with one replica, and failovers", async () => {
  const incidents = [{ kind: "Failover", atMs: 1, text: "followers took over" }];
  const text = (await print({ incidents }, { isAlive: false, isRelieved: true, isBarred: true }, {})).join("\n");
  expect(text).toMatch(
    /down,leaders-evicted,lease-revoked.*note: table t: each slot has one replica.*event: followers took over/s,
  );
});

test("status shows moves and their blockers", async () => {
  const obstacles = [{ reason: "NoRoom", text: "n is full", nodes: [] }];
  const moves = { running: 2, pending: 5, bytes: 3e9, percent: 40, isBalanced: false, obstacles };
  const lines = await print({ moves }, {}, { isTogether: false });
  expect(lines).toContainEqual(["moves", "40 % done, 2 running, 5 to come, 2.8 GiB to copy"]);
  expect(lines.flat().filter((line) => line.includes("is full"))).toEqual(["warning: n is full"]);
  expect(lines.find(([name]) => name === "t")).toContain("gathering");
});

test("status hides a node that is retired and empty, except in JSON", async () => {
  const source = sourceOf({}, { name: "former", state: "retired", replicas: 0 }, {});
  expect(await printText(source)).not.toContain("former");
  expect(await printText(source, { isJson: true })).toContain('"name": "former"');
});

test("status shows no load for a retired node", async () => {
  const load = { opsPerSecond: 5, connectedClients: 1, memoryBytes: 9, diskBytes: 9, tables: [] };
  const lines = await print({}, { state: "retired", replicas: 2, isRelieved: true, load }, {});
  expect(lines.find(([name]) => name === "n")?.join(" ")).toMatch(/ retired \d+ \d+ - - - -$/);
});

test("status warns of a Together table that fills its node, but not of a Spread table", async () => {
  const load = { opsPerSecond: 0, memoryBytes: 0, diskBytes: 9e9, roomBytes: 1e9, tables: [[1, 1, 1]] } as never;
  const text = async (table: object) =>
    (await print({}, { load }, { id: 1, bytes: 7e9, ...table } as never)).join("\n");
  expect(await text({ isTogether: true })).toMatch(/^warning: table t: n leads all slots.*leaders: Spread/ms);
  expect(await text({})).not.toContain("leads all slots");
});

test("status shows machines and colocated replicas only if nodes report a machine", async () => {
  const colocations = [{ reason: "SharedMachine", table: "t", slots: 3, text: "table t: shared" }];
  const lines = await print({ spread: { machines: 1, zones: 1, colocations } }, { machine: "m", machineZone: "a" }, {});
  expect(lines.flat()).toEqual(expect.arrayContaining(["MACHINE", "m (a)", "note: table t: shared"]));
  expect((await print({}, {}, {})).flat()).not.toContain("MACHINE");
});

test.each(["RocksDB", "LevelDB"])("status shows that a node's storage engine is %s", async (engine) => {
  const load = { opsPerSecond: 0, connectedClients: 0, memoryBytes: 9, diskBytes: 9, tables: [], storage: { engine } };
  expect((await print({}, { load }, {})).join("\n")).toContain(`,${engine}\n`);
});

test("status shows a table's mode, a pending mode change, and the remedy for a lost majority", async () => {
  const spec = { consistency: "Consistent", passwordHashes: [] } as unknown as TableReply["spec"];
  const modeOf = async (table: Partial<TableReply>) =>
    (await print({}, {}, table)).find(([name]) => name === "t")?.at(-1);
  expect(await modeOf({})).toBe("synchronous");
  expect(await modeOf({ mode: "Asynchronous" })).toBe("asynchronous");
  expect(await modeOf({ spec, mode: "Consistent" })).toBe("consistent");
  expect(await modeOf({ spec, nextMode: "Consistent" })).toBe("becoming consistent");
  const slots = { total: 8, withLeader: 0, underReplicated: 8, lost: 0, withoutMajority: 8 };
  expect((await print({}, {}, { spec, slots })).join("\n")).toMatch(
    /^error: table t: 8 of 8 slots have lost the majority .*--accept-data-loss/s,
  );
});

test("status shows quota usage and users only for tables that have them", async () => {
  const users = [{ name: "reader", rules: `on ~\u001b[2J${"k".repeat(100)}` }];
  const spec = { passwordHashes: [], users, quota: { maxBytes: 4e9, maxOpsPerSecond: 50, maxConnections: 7 } } as never;
  const quota = { isFull: true, isThrottled: true, opsPerSecond: 49, evictedKeys: 0 };
  const lines = await print({}, {}, { spec, quota, bytes: 3.9e9, dynamicUsers: ["job"] });
  expect(lines).toContainEqual(["t", "full,throttled", "3.6 GiB (97%)", "3.7 GiB", "noeviction", "0", "49", "50", "7"]);
  expect(lines).toContainEqual(["t_reader", "spec", expect.stringMatching(/^on ~\\x1b\[2Jk+…$/)]);
  expect(lines).toContainEqual(["t_job", "ACL SETUSER", "see ACL GETUSER"]);
  expect(lines.join("\n")).toMatch(/^error: table t: .*OOM.*^warning: table t: .*delayed/ms);
  expect((await print({}, {}, {})).join("\n")).not.toMatch(/QUOTA|USER/);
});

test.each([
  [undefined, "ok"],
  [4000, "verifying 0%"],
  [2500, "verifying 37%"],
  [1, "verifying 99%"],
  [9000, "verifying 0%"],
])("with %s of 4,000 bytes left to verify, a quota's state is '%s'", async (unverifiedBytes, state) => {
  const spec = { passwordHashes: [], quota: { maxBytes: 3000, evictionPolicy: "allkeys-lru" } } as never;
  const quota = { isFull: false, isThrottled: false, opsPerSecond: 0, evictedKeys: 0, unverifiedBytes };
  const lines = await print({}, {}, { spec, quota, bytes: 4000 });
  expect(lines.find((cells) => cells.includes("allkeys-lru"))?.[1]).toBe(state);
});

test("status shows how much of the command thread the busiest tables use, and a dash if no node reports that share", async () => {
  const source = sourceOf({}, {}, {});
  const [base] = await source.tables();
  const printAll = async (tables: readonly object[]) => {
    const text = await printText({
      ...source,
      tables: async () => tables.map((one) => ({ ...base, ...one }) as never),
    });
    return /^THREAD.*?(?=\n\n|\n?$(?!\n))/ms.exec(text)?.[0].replaceAll(/ +/g, " ").split("\n");
  };
  const low = { name: "low", spec: { passwordHashes: [], priority: "Low" } };
  expect(await printAll([low, { name: "loud", thread: { percent: 62, node: "n", isPartial: true } }])).toEqual([
    "THREAD SHARE ON NODE PRIORITY",
    "loud 62.0% n Normal",
    "low - - Low",
    "(some nodes report no shares)",
  ]);
  const many = Array.from({ length: 12 }, (_, i) => ({ name: `t${i}`, thread: { percent: i, node: "n" } }));
  expect((await printAll(many))?.slice(-2)).toEqual(["t2 2.0% n Normal", "and 2 more tables"]);
  expect(await printAll([{}])).toBeUndefined();
});

test("status lists the tables with ordered keys, and the progress of their indexes", async () => {
  const orderedKeys = { isReady: false, percent: 40, readyReplicas: 3, replicas: 8, silentNodes: ["n"] };
  const spec = { passwordHashes: [], splitKeys: ["g"] } as unknown as TableReply["spec"];
  expect(await print({}, {}, { orderedKeys, spec })).toContainEqual([
    "t",
    "range",
    "building: 40%, 3 of 8 replicas complete, no report from n",
  ]);
  expect(await print({}, {}, { orderedKeys: { ...orderedKeys, isReady: true } })).toContainEqual([
    "t",
    "hash",
    "ready",
  ]);
  expect((await print({}, {}, {})).flat()).not.toContain("ORDERED");
});

test("status marks the key count and the size of an approximate table", async () => {
  const spec = { passwordHashes: [], keyCount: "Approximate" } as unknown as TableReply["spec"];
  const rowOf = async (table: object) => (await print({}, {}, { keys: 7, ...table })).find(([name]) => name === "t");
  expect(await rowOf({ spec })).toEqual(expect.arrayContaining(["~7", "~0 B"]));
  expect(await rowOf({})).toEqual(expect.arrayContaining(["7", "0 B"]));
});

test("status marks partial counts, in text and JSON", async () => {
  const table = { keys: 200, bytes: 999, isCountPartial: true } as const;
  const source = sourceOf({ isSettling: true }, {}, table);
  const text = await printText(source);
  expect(text).toMatch(/^t .* ≥200 +≥999 B .*\n\(≥ marks a partial count/m);
  expect(text).toMatch(/^slots +≥\d+\/\d+ with a leader, the rest is not known yet$/m);
  expect(JSON.parse(await printText(source, { isJson: true })).tables).toMatchObject([table]);
  expect(await printText(sourceOf({}, {}, { keys: 200 }))).not.toContain("≥");
});

test("status shows the memory that counts against the limit, and rounds a quota's use down, as the console does", async () => {
  const memory = { usedBytes: 100, limitBytes: 900 };
  const load = { opsPerSecond: 0, connectedClients: 0, memoryBytes: 300, memory, diskBytes: 0, tables: [] };
  const spec = { passwordHashes: [], quota: { maxBytes: 1000 } } as unknown as TableReply["spec"];
  const lines = await print({}, { load }, { spec, bytes: 999 });
  expect(lines.find(([name]) => name === "n")).toContain("100 B");
  expect(lines.flat()).toContain("999 B (99%)");
});

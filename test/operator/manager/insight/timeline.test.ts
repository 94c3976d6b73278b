/** Tests the event timeline of a leading manager, with scripted nodes. */

import { expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { formatBytes } from "../../../../node/base/text/format-bytes.ts";
import type { BackupStatus } from "../../../../node/meta/api/backup-api.ts";
import { eventsReplySchema } from "../../../../node/meta/api/insight-api.ts";
import type { TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { MAX_FEATURE_LEVEL } from "../../../../node/meta/protocol-version.ts";
import { BackupWatch } from "../../../../operator/manager/insight/backup-watch.ts";
import { relayChange } from "../../../../operator/manager/tables/core/table-users.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

/** Returns the events after the cluster's creation, oldest first. */
async function readEvents(play: ScriptedNodes, query: object = {}): Promise<string[]> {
  const { events } = eventsReplySchema.parse(await play.get("/v1/events", query));
  const startMs = events.findLast(({ kind }) => kind === "NodeJoined" || kind === "Table")?.atMs ?? 0;
  const later = events.filter(({ atMs }) => atMs > startMs);
  return later.toReversed().map(({ kind, text }) => `${kind}: ${text}`);
}

test("the events of a node failure are recorded in order, survive a manager election, and are not repeated", async () => {
  const play = await ScriptedNodes.onMachines(["a", "b", "c"]);
  play.node(1).pulse = "gone";
  await play.pass(3000);
  const failure = [
    "NodeDown: demo-nodes-1 is down: its peers cannot reach it",
    "Failover: followers took over 5 slots of table t from demo-nodes-1; no acknowledged write is known to be missing",
  ];
  expect(await readEvents(play)).toEqual(failure);
  expect(await readEvents(play, { table: "t" })).toEqual(failure.slice(1));
  await play.elect();
  await play.pass(8000);
  play.node(1).pulse = "running";
  await play.pass(500);
  expect(await readEvents(play)).toEqual([
    ...failure,
    "ManagerElected: the manager at http://127.0.0.1:9230 began to lead",
    "NodeUp: demo-nodes-1 is up again",
  ]);
});

test("a drain of many slots produces only a few events", async () => {
  const play = await ScriptedNodes.start(3);
  const held = play.holds[2];
  await play.post("/v1/nodes/demo-nodes-2/drain", { owner: "o" });
  await play.pass(15_000);
  const events = (await readEvents(play)).filter((text) => text.includes("demo-nodes-2"));
  expect(events).toEqual([
    "Drain: demo-nodes-2 began to drain",
    expect.stringMatching(`^Move: ${held} moves started, ${held} finished: slots t/.* more from demo-nodes-2 to demo-`),
    expect.stringMatching(/^HandOver: demo-nodes-2 handed over \d slots of table t$/),
    "Drain: demo-nodes-2 is drained",
  ]);
});

/** Moves a follower of a slot from node 0 to node 3, and returns the slot's name. */
async function moveOne(play: ScriptedNodes): Promise<string> {
  const [from, to] = [play.node(0).nodeId, play.node(3).nodeId];
  const slot = play.slots.findIndex(
    ({ replicas, leader }) =>
      replicas.some(({ node }, i) => node === from && i !== leader) && replicas.every(({ node }) => node !== to),
  );
  await play.post(`/v1/tables/t/slots/${slot}/move`, { from, to });
  return `t/${slot}`;
}

test("a move's event lasts as long as the move, and a move after a failover gets its own", async () => {
  const play = await ScriptedNodes.start(
    4,
    { slots: 32 },
    { placement: { rebalance: "Manual", bandwidthMiBps: 64, maxConcurrentMoves: 4 } },
  );
  const finishMoves = async () => {
    while (play.slots.some(({ move }) => move !== undefined)) await play.pass(500);
  };
  play.node(3).copying = { copiedBytes: 1 };
  const first = await moveOne(play);
  await play.pass(12_000);
  play.node(3).copying = undefined;
  await finishMoves();
  play.node(1).pulse = "gone";
  await play.pass(3000);
  play.node(1).pulse = "running";
  await play.pass(1000);
  const second = await moveOne(play);
  await finishMoves();
  const { events } = eventsReplySchema.parse(await play.get("/v1/events"));
  const shown = events.filter(({ kind }) => kind === "Move" || kind === "Failover").toReversed();
  expect(shown).toMatchObject([
    { text: `1 move started, 1 finished: slot ${first} from demo-nodes-0 to demo-nodes-3` },
    { kind: "Failover" },
    { text: `1 move started, 1 finished: slot ${second} from demo-nodes-0 to demo-nodes-3` },
  ]);
  expect(Number(shown[0]?.untilMs) - Number(shown[0]?.atMs)).toBeGreaterThanOrEqual(12_000);
});

test("a node's failure counts once, even if it takes several steps and concerns tables of both kinds", async () => {
  const play = await ScriptedNodes.start(2);
  await play.pass(100);
  const { incidents } = play.session;
  const { node } = present(play.state.nodes.get(play.node(0).nodeId), "a node");
  incidents.noteElectedFailover({ table: "c", node: node.name, slots: 1 });
  for (const slots of [1, 2]) incidents.noteFailover({ node, slots, tables: ["t"], missingEntries: 0 });
  expect(incidents.failoverCount).toBe(1);
  expect(await readEvents(play)).toEqual([
    "Failover: followers took over 4 slots of 2 tables from demo-nodes-0; no acknowledged write is known to be missing",
  ]);
});

test("a table that becomes full has one event, despite brief room and a new manager", async () => {
  const play = await ScriptedNodes.onMachines(["a", "b"], { quota: { maxBytes: 2 ** 20 } });
  const report = async (isFull: boolean, durationMs: number) => {
    const quotas = [{ table: tableId(1), isFull, isThrottled: false, opsPerSecond: 0, evictedKeys: 0 }];
    Object.assign(play.node(1).health, { quotas });
    await play.pass(durationMs);
    return (await readEvents(play)).filter((text) => text.startsWith("Table"));
  };
  const full = "TableFull: table t is full at its quota of 1 MiB, so writes that grow it get OOM";
  play.stepMs = 250;
  expect(await report(false, 1500)).toEqual([]);
  for (const isFull of [true, false, true]) expect(await report(isFull, 2000)).toEqual([full]);
  await play.elect();
  expect(await report(true, 2000)).toEqual([full]);
  expect(await report(false, 62_000)).toEqual([full, "TableHasRoom: table t has had room for a minute"]);
});

test("a manager that was stalled itself does not report nodes as down", async () => {
  const play = await ScriptedNodes.start(3);
  play.clock.stall(5000);
  await play.session.plan();
  await play.pass(1000);
  expect(await readEvents(play)).toEqual([]);
});

test("a dead node causes only one NodeDown event, even if its peers later connect to it and get no answer", async () => {
  const play = await ScriptedNodes.start(3);
  play.node(1).pulse = "gone";
  await play.pass(100);
  await readEvents(play);
  // The dead node's peers now report a connection to it, but their liveness probes still get no answer.
  play.node(1).pulse = "silent";
  await play.pass(600);
  expect((await readEvents(play)).filter((text) => text.startsWith("Node"))).toEqual([
    expect.stringContaining("NodeDown"),
  ]);
});

test("named backups, base copies, a failing archive and restores appear in the timeline", async () => {
  const play = await ScriptedNodes.onMachines(["a", "b"]);
  const spec = { nodes: 2, adminPasswordHashes: [], backup: {} };
  await play.session.putCluster({ owner: "o", generation: 2, spec });
  await play.post("/v1/backups", { id: "1", name: "nightly" });
  const backups = [{ id: "1", name: "nightly", state: "ready", timeMs: 1, sizeBytes: 1 }];
  await play.post("/v1/backup/report", {
    run: "0".repeat(16),
    url: "file:///a",
    tables: [],
    backups,
    uploadedBytes: 0,
    maxFeatureLevel: MAX_FEATURE_LEVEL,
  });
  await play.pass(600);
  for (const action of ["begin", "abort"])
    await play.post("/v1/restore", { table: play.state.tables.keys().next().value, action });
  const watch = new BackupWatch(play.session.insight.timeline);
  const status = (health: BackupStatus["health"], lastBaseCopyMs: number): BackupStatus => ({
    health,
    problem: { reason: "ArchiverSilent", message: "no report" },
    archiverCount: 1,
    notes: [],
    tables: [{ id: tableId(1), name: "t", windows: [], lastBaseCopyMs }],
  });
  for (const one of [status("healthy", 1), status("failing", 1), status("unknown", 0), status("healthy", 2)])
    watch.watch(one);
  const damage = { foundMs: 5, message: "a part is missing" };
  const damaged = { ...status("healthy", 2), tables: [{ id: tableId(1), name: "t", windows: [], damage }] };
  for (const one of [damaged, status("healthy", 2), damaged]) watch.watch(one);
  expect(await readEvents(play)).toEqual([
    "Backup: backup nightly was requested",
    "Backup: backup nightly is ready",
    "Restore: the restore of table t began",
    "Restore: the restore of table t was aborted",
    "Backup: the backup is failing: no report",
    "Backup: the backup works again",
    "Backup: archived a base copy of table t",
    "Backup: the archive has lost objects of table t: a part is missing",
  ]);
});

test("each quota or user change adds one timeline event, which describes the change without any password hash", async () => {
  const play = await ScriptedNodes.onMachines(["a", "b"]);
  const [first, second] = ["1".repeat(64), "2".repeat(64)];
  const user = (name: string, rules: string, hash: string) => ({ name, rules, passwordHashes: [hash] });
  let generation = 1;
  const put = async (spec: Partial<TableSpec>): Promise<void> => {
    await play.session.putTable("t", { owner: "o", generation: ++generation, spec: tableSpec({ slots: 16, ...spec }) });
    await play.pass(1000);
  };
  await put({ quota: { maxBytes: 2 ** 30 }, users: [user("a", "+get ~*", first), user("b", "+get ~*", first)] });
  const last: Partial<TableSpec> = {
    quota: { maxBytes: 2 ** 30 + 1, maxOpsPerSecond: 500, evictionPolicy: "allkeys-lru" },
    users: [user("a", "+set ~*", second)],
    passwordHashes: [second],
  };
  await put(last);
  await put(last);
  const change = { action: "set", name: "job", words: ["on", `#${first}`] } as const;
  await play.session.change((state) => {
    const result = relayChange(state, { id: "0".repeat(32), table: tableId(1), knownEpoch: 0, change });
    return result.ok ? result.state : expect.unreachable(result.message);
  });
  await play.pass(1000);
  await play.elect();
  await play.pass(1000);
  expect((await readEvents(play)).filter((text) => /^(Quota|Users)/.test(text))).toEqual([
    `Quota: quota of table t: maxBytes changed from unlimited to ${formatBytes(2 ** 30)}`,
    "Users: users of table t: added users a, b",
    "Quota: quota of table t: maxBytes changed from 1073741824 bytes to 1073741825 bytes; " +
      "maxOpsPerSecond changed from unlimited to 500; evictionPolicy changed from noeviction to allkeys-lru",
    "Users: users of table t: set a password for the table; removed user b; changed the rules of user a; changed the passwords of user a",
    "Users: ACL SETUSER users of table t: added user job",
  ]);
});

test("600 quota changes in a row are summarised, so that they push no other event out of the timeline", async () => {
  const play = await ScriptedNodes.onMachines(["a", "b"]);
  for (let limit = 1; limit <= 600; limit++) {
    const spec = tableSpec({ slots: 16, quota: { maxOpsPerSecond: limit } });
    await play.session.putTable("t", { owner: "o", generation: 1 + limit, spec });
  }
  const { events } = eventsReplySchema.parse(await play.get("/v1/events"));
  const texts = events.filter(({ kind }) => kind === "Quota").map(({ text }) => text);
  expect(texts.slice(0, 2)).toEqual([
    "quota of table t: 584 more changes",
    "quota of table t: maxOpsPerSecond changed from 15 to 16",
  ]);
  expect(events.map(({ kind }) => kind)).toContain("NodeJoined");
});

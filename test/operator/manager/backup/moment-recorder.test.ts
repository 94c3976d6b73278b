/** The manager records a named backup's moment from the leaders' answers, without an archiver. */

import { expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { decodePositions, encodePositions } from "../../../../node/meta/api/backup-moment.ts";
import { answerDeleteBackup, answerHoldBackups } from "../../../../operator/manager/api/backup-steps.ts";
import { findLackOfRoom, joinLogEnds, makeMoment } from "../../../../operator/manager/backup/core/backup-moments.ts";
import { ScriptedBackup } from "../../../support/managers/scripted-backup.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

const X = { id: "1", name: "x" };

/** Starts two nodes that answer the manager's questions for their log positions. */
async function start(spec = {}) {
  const cluster = new ScriptedBackup(await ScriptedNodes.onMachines(["a", "b"], { slots: 2 }));
  const { play } = cluster;
  const silent = cluster.answerPositions();
  await cluster.configure(spec);
  await cluster.report();
  const wanted = async () => {
    const reply = await cluster.report();
    return (reply.wanted ?? reply.wantedSoFar)?.[0];
  };
  const indexes = async () =>
    decodePositions((await wanted())?.moment?.tables[0]?.positions ?? "").map((one) => one.index);
  const write = (index: number) => {
    for (const number of [0, 1]) play.node(number).index = index;
  };
  return { cluster, play, silent, wanted, indexes, write };
}

test("a backup's log positions are stored before the request is answered, and kept until the backup is ready", async () => {
  const { cluster, play, indexes, write } = await start();
  expect(await play.post("/v1/backups", X)).toMatchObject({ recordedMs: expect.any(Number), timeMs: 8999 });
  write(20);
  await play.post("/v1/backups", { id: "2", name: "next" });
  expect(decodePositions(play.state.backups?.get("2")?.moment?.tables[0]?.positions ?? "")[0]?.index).toBe(20);
  await play.elect();
  await play.pass(600);
  expect(await indexes()).toEqual([10, 10]);
  expect(JSON.stringify(cluster.backups)).not.toContain("positions");
  await cluster.report({ backups: [{ ...X, state: "ready", timeMs: 8999, sizeBytes: 1 }] });
  await play.pass(600);
  expect(play.state.backups?.get("1")).toMatchObject({ state: "ready", recordedMs: expect.any(Number) });
  expect(await indexes()).toEqual([]);
});

test("a requested backup stays pending, and gets its point in time only once every slot's leader is reachable", async () => {
  const { play, silent, wanted, indexes, write } = await start();
  silent.add(1);
  const reply = await play.post("/v1/backups", X);
  expect(reply).toMatchObject({ state: "pending", problem: { reason: "LeaderUnreachable" } });
  expect(reply).not.toHaveProperty("recordedMs");
  expect(await wanted()).toEqual(expect.objectContaining({ name: X.name }));
  expect((await wanted())?.moment).toBeUndefined();
  await play.pass(100);
  write(20);
  silent.clear();
  await play.pass(1200);
  expect(await indexes()).toEqual([20, 20]);
});

test("a named backup waits for the first base copy, and omits tables that are being restored", async () => {
  const { cluster, play, indexes } = await start();
  await cluster.putTable("r", { restore: true });
  await cluster.report({ tables: [cluster.archived("t", { windows: [] })] });
  expect(await play.post("/v1/backups", X)).toMatchObject({ problem: { reason: "BaseCopyRunning" } });
  expect(await indexes()).toEqual([]);
  await play.pass(1200);
  expect(cluster.backups.backups).toMatchObject([{ timeMs: 8999, omittedTables: ["r"] }]);
});

test("if the operator sends a held backup with a point in time, that time replaces the one that the manager recorded", async () => {
  const { cluster, play, silent, wanted } = await start({ expectsHeld: true });
  silent.add(1);
  await answerHoldBackups(cluster.question, [X]);
  await play.elect();
  silent.clear();
  await play.pass(1200);
  await answerHoldBackups(cluster.question, [{ ...X, timeMs: 5 }]);
  await play.pass(1200);
  expect(await wanted()).toEqual({ ...X, isHeld: true, timeMs: 5 });
});

test("deleting a pending backup frees its name, but a backup that a PikaBackup holds cannot be deleted", async () => {
  const { cluster, play, wanted } = await start({ expectsHeld: true });
  const remove = async (name: string) => (await answerDeleteBackup(cluster.question, name)).body;
  await play.post("/v1/backups", X);
  expect(await remove("x")).toMatchObject({ error: { code: "ManagerSettling" } });
  await answerHoldBackups(cluster.question, []);
  expect(await remove("x")).toMatchObject({ backup: { id: "1", state: "pending" } });
  expect([await wanted(), await remove("x")]).toEqual([undefined, { clusterId: play.state.clusterId }]);
  expect(await play.post("/v1/backups", { ...X, id: "2" })).toMatchObject({ state: "pending" });
  await answerHoldBackups(cluster.question, [{ id: "3", name: "kept" }]);
  expect(await remove("kept")).toMatchObject({ error: { message: expect.stringContaining("held by a PikaBackup") } });
});

test("a backup is refused if its log positions would exceed the space allowed for them in the metadata", async () => {
  const { cluster, play } = await start();
  const table = { ...cluster.sent(), slots: 4096 };
  const answerOf = (term: number) => ({
    kind: "positions" as const,
    slots: Array.from({ length: 4096 }, (_, slot): [typeof table.id, number, number, number, number] => [
      ...([table.id, slot, term, 2 ** 30, 1] as const),
    ]),
  });
  const moment = makeMoment([table], joinLogEnds([answerOf(8), answerOf(7)]));
  const recorded = present("tables" in moment ? moment.tables[0] : undefined, "a table");
  expect([recorded.positions.length, decodePositions(recorded.positions)[0]?.term]).toEqual([32 * 1024, 8]);
  const one = { timeMs: 1, tables: [recorded] };
  const record = { ...X, isHeld: true, state: "pending", requestedMs: 0, moment: one } as const;
  const stateOf = (count: number) => ({
    ...play.state,
    backups: new Map(Array.from({ length: count }, (_, id) => [`${id}`, record])),
  });
  expect([62, 63].map((count) => findLackOfRoom(stateOf(count), one)?.reason)).toEqual([undefined, "TooManyPending"]);
  const large = { timeMs: 1, tables: Array(24).fill(recorded) };
  expect(findLackOfRoom(play.state, large)?.reason).toBe("TooManySlots");
  expect(
    encodePositions([
      { term: 1, index: 300 },
      { term: 2, index: 5 },
    ]),
  ).toBe("AawCAgU=");
});

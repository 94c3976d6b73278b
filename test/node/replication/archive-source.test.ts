import { expect, test } from "vitest";
import { present } from "../../../node/base/assert.ts";
import { crc32 } from "../../../node/base/bytes/crc32.ts";
import { nextTurn } from "../../../node/base/clock.ts";
import { ArchiveSource } from "../../../node/replication/archive-source.ts";
import type { Channel } from "../../../node/replication/channel.ts";
import type { ArchiveEntries, ArchiveFetch } from "../../../node/wire/replication/archive.ts";
import { ArchiverWorld, ORDERS } from "../../support/backup/archiver-world.ts";
import { leadOldLog } from "../../support/replication/old-log.ts";

const START = { term: 0, index: 0, crc: 0 };
const TABLE = { table: ORDERS.id, hashSeed: Buffer.from(ORDERS.hashSeed, "hex") };

function connect(world: ArchiverWorld, node: number) {
  const source = new ArchiveSource(world.machine(node).host, () => world.topology);
  const sent: { name: string; message: unknown }[] = [];
  const send = (name: string, _id: number, message: unknown) => void sent.push({ name, message });
  const channel: Channel = { peer: undefined, isOpen: true, hasBulkRoom: true, send, sendUrgent: send };
  const fetch = (ask: Partial<ArchiveFetch> = {}) => {
    const slots = world.slots.map((slot) => ({ slot, known: [START] }));
    source.handlers.archiveFetch(channel, 1, { ...TABLE, acceptsFollower: false, slots, ...ask });
    return (sent.pop() as { message: ArchiveEntries }).message.slots;
  };
  return { source, channel, sent, fetch };
}

test("a follower serves the archiver only if the request allows followers, and omits the slot's current time", async () => {
  const world = await ArchiverWorld.create();
  const writtenMs = await world.write(3);
  const [led] = connect(world, 0).fetch();
  expect(led).toMatchObject({ state: "all", from: START, entries: { length: 3 } });
  expect(led?.nowMs).toBeGreaterThanOrEqual(writtenMs);
  expect(connect(world, 1).fetch()[0]?.state).toBe("refused");
  expect(connect(world, 1).fetch({ acceptsFollower: true })[0]).toEqual({ ...led, state: "more", nowMs: 0 });
});

test("the archiver's request is refused if the table is not archived or has another hash seed", async () => {
  const world = await ArchiverWorld.create();
  const { fetch, source, channel, sent } = connect(world, 0);
  expect(fetch({ hashSeed: Buffer.alloc(8) })[0]?.state).toBe("refused");
  world.table = { ...ORDERS, isArchived: undefined };
  expect(fetch()[0]?.state).toBe("refused");
  source.handlers.archiveCopy(channel, 2, { ...TABLE, slot: 0, leastIndex: 0 });
  expect(sent).toEqual([{ name: "snapshotAbort", message: { text: "the node has no such replica" } }]);
});

test("a consistent table sends only committed entries to the archiver", async () => {
  const world = await ArchiverWorld.create();
  await world.write(5);
  const replica = world.machine(0).replica(0);
  const committed = replica.positionAt(2);
  replica.shard.commitIndex = 2;
  Object.defineProperty(replica, "isServing", { value: true });
  const { fetch } = connect(world, 0);
  expect(fetch()[0]).toMatchObject({ state: "more", entries: { length: 2 } });
  expect(fetch({ slots: [{ slot: 0, known: [] }] })[0]).toMatchObject({ state: "more", from: committed, entries: [] });
});

test("a fetch resumes from the archiver's newest position that matches the node's log", async () => {
  const world = await ArchiverWorld.create();
  await world.write(5);
  const known = world.machine(0).replica(0).positionAt(2) ?? START;
  const voided = [9, 5, 4].map((index) => ({ term: 1, index, crc: 7 }));
  const { fetch } = connect(world, 0);
  expect(fetch({ slots: [{ slot: 0, known: voided }] })[0]?.state).toBe("unknown");
  const [answer] = fetch({ slots: [{ slot: 0, known: [...voided, known, START] }] });
  expect(answer).toMatchObject({ state: "all", from: known, entries: { length: 3 } });
});

test("a reply to the archiver stops at its byte limit, and leaves the other slots for the next request", async () => {
  const world = await ArchiverWorld.create();
  await world.write(8000, { isReplicated: false });
  expect(connect(world, 0).fetch()).toMatchObject([{ state: "more" }]);
});

test.each([false, true])(
  "an archiver that is far behind makes the node read its log about once, without blocking: acceptsFollower=%s",
  async (acceptsFollower) => {
    const { topology } = await ArchiverWorld.create();
    const { machine, replicas, readsSince } = await leadOldLog();
    const source = new ArchiveSource(machine.host, () => topology);
    const answers: ArchiveEntries[] = [];
    const send = (_name: string, _id: number, message: unknown) => void answers.push(message as ArchiveEntries);
    const channel: Channel = { peer: undefined, isOpen: true, hasBulkRoom: true, send, sendUrgent: send };
    const behind = replicas.map((log) => ({ slot: log.slot, known: [START], log }));
    // The clock stands still, so this loop ends only if no slot has to wait for a timeout.
    while (behind.length > 0) {
      source.handlers.archiveFetch(channel, 1, { ...TABLE, acceptsFollower, slots: behind });
      while (answers.length === 0) await nextTurn();
      for (const { state, from, entries } of answers.pop()?.slots ?? []) {
        const asked = present(behind.shift(), "an asked slot");
        const last = entries.at(-1);
        expect(from).toEqual(asked.known[0]);
        if (acceptsFollower) expect(last).toBeDefined();
        if (last) asked.known = [{ term: 1, index: from.index + entries.length, crc: crc32(last, 0, last.length) }];
        if (state === "all") expect(asked.known).toEqual([asked.log.last]);
        else behind.push(asked);
      }
    }
    expect(readsSince().blockingCount).toBe(0);
    expect(readsSince().passes).toBeLessThan(3);
  },
);

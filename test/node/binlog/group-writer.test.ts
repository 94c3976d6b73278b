import { expect, test } from "vitest";
import { Argv } from "../../../node/base/argv.ts";
import { EntryHeader, isWellFormedEntry } from "../../../node/binlog/entry.ts";
import { isGrouped, readGroupLink } from "../../../node/binlog/group-link.ts";
import { appendGroup } from "../../../node/binlog/group-writer.ts";
import { leadSlots } from "../../support/storage/test-data-plane.ts";

test("a transaction's log entries link to each other in a ring, but only if it spans several slots", async () => {
  const { plane } = await leadSlots();
  const replicas = [...plane.replicas.all()];
  const members = replicas.map(({ shard }) => ({ log: shard.log, commands: [{ argv: Argv.of("DEL", "k") }] }));
  const stamp = { nowMs: 1, seed: 0, level: 2 };
  appendGroup(plane.log.writer, stamp, members.slice(0, 1));
  appendGroup(plane.log.writer, stamp, members);
  plane.executors.endTurn();
  const bodies = replicas.flatMap((replica) => replica.entriesFrom(1, 1e6) ?? []);
  const links = bodies.map((body) => isGrouped(body) && Object.values(readGroupLink(body)));
  expect(links).toEqual([false, [1, 1, 1], [2, 1, 1], [0, 1, 2]]);
  const scratch = { header: new EntryHeader(), argv: new Argv() };
  expect(bodies.every((body) => isWellFormedEntry(body, scratch))).toBe(true);
  expect(bodies.some((body) => isWellFormedEntry(body.subarray(0, -1), scratch))).toBe(false);
});

test("appendGroup writes the same entries whether it borrows or copies the arguments", async () => {
  const commands = [Argv.of("SET", "k", Buffer.alloc(600_000, 7)), Argv.of("DEL", "j")].map((argv) => ({ argv }));
  const write = async (isLent: boolean) => {
    const { plane } = await leadSlots();
    const replicas = [...plane.replicas.all()];
    const members = replicas.map(({ shard }, at) => ({ log: shard.log, commands, isLent: isLent && at !== 1 }));
    for (const some of [members, members.slice(0, 1)])
      appendGroup(plane.log.writer, { nowMs: 1, seed: 0, level: 2 }, some);
    plane.executors.endTurn();
    return Buffer.concat(replicas.flatMap((replica) => replica.entriesFrom(1, 1e7) ?? []));
  };
  const copied = await write(false);
  expect(copied.length).toBeGreaterThan(4 * 600_000);
  expect((await write(true)).equals(copied)).toBe(true);
});

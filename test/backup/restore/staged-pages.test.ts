/** Restores of an archive in which a large value goes to another slot in pieces. */

import { expect, test } from "vitest";
import { readChanges } from "../../../backup/changes/core/changes.ts";
import { present } from "../../../node/base/assert.ts";
import { EntryHeader, readHeader, viewOf } from "../../../node/binlog/entry.ts";
import { hashLayout, slotOf } from "../../../node/meta/slot.ts";
import { markMoment } from "../../support/backup/archived-node.ts";
import { type RestoreBench, startBench } from "../../support/backup/restore-bench.ts";
import { readTable } from "../../support/clients/common-calls.ts";
import { TABLE } from "../../support/storage/test-log.ts";
import { callOf, elements, TestRun } from "../../support/storage/test-run.ts";

const REACH = { ...hashLayout(4), hasOrderedKeys: false, isTogether: true };

test("a restore is correct if its base copy or its time falls in the middle of a large cross-slot RENAME", async () => {
  const bench = await startBench();
  const { source, client } = bench;
  const replicaOf = (key: string) =>
    present(source.node.plane.replicas.find(TABLE, slotOf(Buffer.from(key), 0, key.length, REACH)), "a replica");
  const [from, to] = [replicaOf("next"), replicaOf("live")];
  expect(from).not.toBe(to);
  await source.client.askAll([
    ["HSET", "next", ...elements(450, (i) => [`f${i}`, `${i}`.padEnd(3000, "v")])],
    ["SET", "live", "old"],
  ]);
  const before = await readTable(source.client);
  const { command, argv } = callOf(["RENAME", "next", "live"]);
  const run = new TestRun(
    { beginLong: () => from.shard.beginLong(command, argv, { reach: REACH }), refusal: undefined },
    argv,
  );
  const logPiece = async () => {
    for (const { index } = to.shard.log; to.shard.log.index === index;) expect(await run.step()).toMatch(/more|miss/);
    source.node.plane.executors.endTurn();
  };
  await logPiece();
  await source.copy();
  const { index } = to.last;
  const copied = new Date(await markMoment()).toISOString();
  await logPiece();
  const between = new Date(await markMoment()).toISOString();
  await run.finish();
  const after = await readTable(source.client);
  await source.seal();

  const restored = async (options: Parameters<RestoreBench["restore"]>[0]) => {
    await client.askAll([["FLUSHALL"]]);
    await bench.restore(options);
    return await readTable(client);
  };
  expect(await restored({ time: copied })).toEqual(before);
  expect(await restored({ time: between })).toEqual(before);
  expect(await restored({})).toEqual(after);
  expect(await restored({ match: ["live"] })).toEqual(after);
  expect(await restored({ match: ["*"], time: between })).toEqual(before);

  const header = new EntryHeader();
  const changes = to.entriesFrom(index + 1, Number.POSITIVE_INFINITY)?.flatMap((body) => {
    readHeader(viewOf(body), 0, header);
    return readChanges(body, header, { match: Buffer.from("*"), database: undefined, isDeletesOnly: false }) ?? [];
  });
  expect(changes).toEqual([{ effect: "write", command: "setpages", database: 0, keys: [Buffer.from("live")] }]);
});

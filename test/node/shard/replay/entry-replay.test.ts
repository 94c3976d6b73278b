import { expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { MAX_FEATURE_LEVEL } from "../../../../node/meta/protocol-version.ts";
import { openSlots } from "../../../support/storage/test-data-plane.ts";

test("replay fails and names the entry if it has an unknown command or feature level", async () => {
  for (const [argv, level, what] of [
    [Argv.of("FUTURE", "a"), 1, "the command 'FUTURE'"],
    [Argv.of("SET", "a", "1"), MAX_FEATURE_LEVEL + 1, `feature level ${MAX_FEATURE_LEVEL + 1}`],
  ] as const) {
    const node = await openSlots();
    const { log } = node.shard(0);
    log.leadTerm = 1;
    node.plane.log.writer.append(log, { nowMs: 1, seed: 0, level }, argv);
    node.plane.executors.endTurn();
    await expect(node.shard(0).replayRest()).rejects.toThrow(new RegExp(`entry 1 of slot 0, table 1, holds ${what}`));
    expect(node.shard(0).state.index).toBe(0);
  }
});

test("replaying a no-op changes only the slot's log position and time", async () => {
  const node = await openSlots();
  const { log } = node.shard(0);
  log.leadTerm = 3;
  node.plane.log.writer.appendNoop(log, { nowMs: 1234, seed: 0, level: 1 });
  node.plane.executors.endTurn();
  await node.shard(0).replayRest();
  expect(node.shard(0).state).toEqual({ index: 1, term: 3, crc: log.crc, nowMs: 1234 });
  expect(node.shard(0).recordCount).toBe(0);
});

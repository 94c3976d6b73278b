/** Tests which command a node reports as currently running, and which commands it counts as executed. */

import { expect, test, vi } from "vitest";
import { Activity } from "../../../node/base/activity.ts";
import { dataCommands } from "../../../node/commands/registry.ts";
import { runningCommandSchema } from "../../../node/meta/reports/node-busy.ts";
import { ActivityNames } from "../../../node/status/activity-names.ts";
import { leadSlots, type TestDataPlane } from "../../support/storage/test-data-plane.ts";

const names = new ActivityNames(dataCommands.map(({ name }) => name));

/** Records the activity that the HTTP thread would read while INCR is running. */
function watchIncr(shards: TestDataPlane): unknown[] {
  const seen: unknown[] = [];
  const incr = dataCommands.find(({ name }) => name === "incr") as (typeof dataCommands)[number];
  const { execute } = incr;
  vi.spyOn(incr, "execute").mockImplementationOnce((context) => {
    const current = new Activity(shards.plane.executors.activity.memory).read();
    seen.push(current && names.describe(current));
    return execute(context);
  });
  return seen;
}

test("the running command's name is published, whether it runs alone, in EXEC or in a log replay", async () => {
  const shards = await leadSlots();
  const { table } = shards.shard(0);
  const alone = watchIncr(shards);
  shards.execute(0, "INCR", "a");
  expect([alone, shards.plane.executors.activity.read()]).toEqual([[{ table, command: "INCR" }], undefined]);
  const queued = watchIncr(shards);
  shards.executeAll(0, ["GET", "a"], ["INCR", "a"]);
  expect([queued, shards.plane.executors.activity.read()]).toEqual([
    [{ table, command: "INCR", within: "EXEC" }],
    undefined,
  ]);
  expect(shards.plane.executors.executedCount).toBe(3);
  await shards.endTurn();
  const restarted = await shards.restart();
  const replayed = watchIncr(restarted);
  await restarted.leadAll();
  expect([replayed, restarted.plane.executors.activity.read()]).toEqual([
    [{ table, command: "INCR", isReplay: true }],
    undefined,
  ]);
  expect(restarted.plane.executors.executedCount).toBe(0);
});

test("every command has a distinct name that the managers' schema accepts", () => {
  const described = dataCommands.map(({ activityCode }) =>
    names.describe({ table: 1, callCode: activityCode, innerCode: 0 }),
  );
  expect(new Set(described.map((one) => runningCommandSchema.parse(one).command)).size).toBe(dataCommands.length);
});

/** Tests which replies of a table count as proof that its writes are durable. */

import { expect, test } from "vitest";
import { OperatingError } from "../../../node/base/errors.ts";
import { TableSyncs } from "../../../operator/redis/table-syncs.ts";

/** A table with two followers. `upCount` of them have its log, and `syncedCount` have synced it. */
const HEALTHY = { isDurable: false, leastCount: 2, leaderCount: 1, upCount: 2, syncedCount: 2, denied: "" };

function start(change: Partial<typeof HEALTHY>) {
  const table = { ...HEALTHY, ...change };
  const seen = { wanted: [] as unknown[], warnings: [] as string[] };
  const syncs = new TableSyncs(
    async ([name, , wanted]) => {
      const { isDurable, leastCount, leaderCount, upCount, syncedCount, denied } = table;
      if (name === denied) throw new OperatingError("Refused", "NOPERM");
      if (name === "CLUSTER")
        return Buffer.from(
          `pika_followers:${leastCount}\r\npika_most_followers:2\r\npika_durable_writes:${Number(isDurable)}\r\n`,
        );
      if (name === "WAIT") return upCount;
      seen.wanted.push(wanted);
      return [leaderCount, syncedCount];
    },
    (line) => seen.warnings.push(line),
  );
  return { syncs, seen, table };
}

test.each([
  ["all followers of an asynchronous table", {}, [2]],
  ["no follower of a synchronous table", { isDurable: true, upCount: 0, syncedCount: 0 }, [0]],
  ["the followers of other slots while one slot has none", { leastCount: 0, upCount: 0, syncedCount: 0 }, [2]],
  ["the followers that are up, if the user may not count the others", { denied: "CLUSTER", upCount: 1 }, [1]],
])("a sync waits for %s", async (_, change, wanted) => {
  const { syncs, seen } = start(change);
  expect([await syncs.sync(), seen]).toEqual([true, { wanted, warnings: [] }]);
});

test.each([
  ["a leader", { leaderCount: 0 }],
  ["a follower", { syncedCount: 1 }],
])("a sync must be repeated if %s is up and has not synced", async (who, change) => {
  const message = expect.stringContaining(`${who} of the target has not synced`);
  await expect(start(change).syncs.sync()).rejects.toMatchObject({ code: "Interrupted", message });
});

test("a follower that is down is waited for once, and causes one warning", async () => {
  const { syncs, seen } = start({ upCount: 1, syncedCount: 1 });
  expect([await syncs.sync(), await syncs.sync()]).toEqual([true, true]);
  expect(seen).toEqual({ wanted: [2, 1], warnings: [expect.stringContaining("lacks the last writes")] });
});

test("a follower that has returned is waited for again", async () => {
  const { syncs, seen, table } = start({ upCount: 1, syncedCount: 1 });
  await syncs.sync();
  table.upCount = 2;
  await expect(syncs.sync()).rejects.toMatchObject({ code: "Interrupted" });
  expect(seen.wanted).toEqual([2, 2]);
});

test.each([true, false])(
  "without WAITAOF, only the table's mode proves durability (durable: %s)",
  async (isDurable) => {
    const { syncs } = start({ denied: "WAITAOF", isDurable });
    expect([await syncs.sync(), await syncs.isRefused()]).toEqual([isDurable, !isDurable]);
  },
);

/** Tests how the console shows a node's state and figures. */

import { expect, test } from "vitest";
import { listNodeViews } from "../../../../console/server/core/node-views.ts";
import { nodeReply, snapshotOf } from "./snapshots.ts";

test("a node blocked by a command is shown as busy with that command, and an unreachable node as down", () => {
  const busy = { durationMs: 4000, table: "orders", command: "LTRIM" };
  const nodes = [nodeReply(0, { isAlive: false, busy }), nodeReply(1, { liveness: "down" }), nodeReply(2)];
  expect(listNodeViews(snapshotOf({ nodes }))).toMatchObject([
    { condition: "busy", blockage: "blocked for 4 s by LTRIM on table orders", opsPerSecond: null },
    { condition: "down", blockage: null, opsPerSecond: null, memoryBytes: null },
    { condition: "ready", opsPerSecond: 5, memoryBytes: 100, memoryLimitBytes: null },
  ]);
});

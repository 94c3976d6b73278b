/** Tests how events are assigned to the lanes of the time line. */

import { expect, test } from "vitest";
import { describeEvents } from "../../../../console/server/core/event-views.ts";
import { LOCAL } from "../served-console.ts";

test.each([
  ["Quota", "table"],
  ["Users", "table"],
  ["NodeBusy", "node"],
  ["Failover", "failover"],
  ["HandOver", "handOver"],
  ["LostWrites", "node"],
  ["OfALaterVersion", "other"],
])("the time line files an event of kind %s under %s", (kind, lane) => {
  const event = { id: 1, atMs: 1, kind, severity: "info" as const, tables: ["orders"], tableCount: 1, text: "changed" };
  expect(describeEvents([event], LOCAL)).toMatchObject([{ kind: lane, tables: ["orders"] }]);
});

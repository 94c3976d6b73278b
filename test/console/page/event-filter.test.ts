/** Tests how the time line filters events, and how it groups events that are close in time into one marker. */

import { expect, test } from "vitest";
import type { EventView } from "../../../console/api/views.ts";
import { filterEvents, markEvents } from "../../../console/page/core/event-filter.ts";

const EVENTS: EventView[] = [
  { id: "a", atMs: 99, kind: "move", severity: "info", text: "Moved", tables: ["orders"], tableCount: 1, node: "n1" },
  {
    id: "b",
    atMs: 98,
    kind: "failover",
    severity: "error",
    text: "Lost",
    tables: ["carts"],
    tableCount: 20,
    node: "n2",
  },
  { id: "c", atMs: 0, kind: "node", severity: "warning", text: "Down", tables: [], tableCount: 0, node: "n2" },
];

test.each([
  [{ kind: "", q: "" }, "abc"],
  [{ kind: "move" }, "a"],
  [{ table: "orders" }, "ab"],
  [{ table: "carts" }, "b"],
  [{ node: "n2", q: "DOWN" }, "c"],
  [{ level: "problems" }, "bc"],
])("the event filter %j keeps the events %s", (params, ids) => {
  expect(filterEvents(EVENTS, params).map(({ id }) => id)).toEqual([...ids]);
});

test("a marker that groups several events on the time line shows the most severe one", () => {
  const marks = markEvents(EVENTS, { fromMs: 0, untilMs: 100, steps: 10 });
  expect(marks.map(({ position, count, event }) => [position, count, event.id])).toEqual([
    [1, 2, "b"],
    [0, 1, "c"],
  ]);
});

import { expect, test } from "vitest";
import { MAX_EVENT_TABLES, MAX_EVENTS } from "../../../../../node/meta/api/insight-api.ts";
import { EventLog, type EventStep } from "../../../../../operator/manager/insight/core/event-log.ts";

test("similar events from a thousand tables in quick succession are merged into one event, but a later event stays separate", () => {
  const log = new EventLog();
  const step = (table: number): EventStep => ({
    kind: "Election",
    tables: [`t${table}`],
    counts: { slots: 2 },
    joins: { name: "", withinMs: 100 },
    text: ({ count, tables }) => `${count("slots")} of ${tables}`,
  });
  for (let table = 0; table < 1000; table++) log.add(step(table), table);
  log.add(step(7), 1100);
  expect(log.list()).toMatchObject([
    { atMs: 1100, text: "2 of table t7" },
    { atMs: 0, untilMs: 999, text: "2000 of 1000 tables", tableCount: 1000, tables: { length: MAX_EVENT_TABLES } },
  ]);
});

test("an event log that is repeatedly reloaded from its stored pages keeps the latest events without gaps", () => {
  const pages = new Map<number, ReturnType<EventLog["page"]>>();
  let log = new EventLog();
  for (let i = 0; i < 1200; i++) {
    const { page = -1 } = log.add({ kind: "Drain", text: `${i}` }, i) ?? {};
    pages.set(page, log.page(page));
    if (i % 97 === 0) log = new EventLog([...pages.values()].flat());
  }
  const ids = log.list().map(({ id }) => id);
  expect(ids.length).toBeLessThanOrEqual(MAX_EVENTS);
  expect(ids).toEqual(Array.from({ length: Math.max(ids.length, MAX_EVENTS - 31) }, (_, i) => 1199 - i));
});

test("an event is not duplicated when a node reports it again to a newly elected manager", () => {
  const step: EventStep = { kind: "LostWrites", atMs: 5, text: "lost" };
  const log = new EventLog();
  log.add(step, 10);
  expect(new EventLog(log.list()).add(step, 20)).toBeUndefined();
});

test.each(["Restore", "Users", "NodeBusy", "RangeTooHot"] as const)(
  "a flood of events from one table does not push other events out of the log: %s",
  (kind) => {
    const pages = new Map<number, ReturnType<EventLog["page"]>>();
    let log = new EventLog();
    let nowMs = 0;
    const add = (step: EventStep): void => {
      const { page = -1 } = log.add(step, nowMs++) ?? {};
      pages.set(page, log.page(page));
      if (nowMs % 97 === 0) log = new EventLog([...pages.values()].flat());
    };
    for (let i = 0; i < 100; i++) add({ kind: "NodeDown", node: "n", text: "down" });
    for (let i = 0; i < 100; i++) add({ kind: "Failover", tables: ["noisy"], text: "failover" });
    add({ kind, tables: ["quiet"], text: "quiet" });
    for (let i = 0; i < 2000; i++) add({ kind, tables: ["noisy"], text: `${i}` });
    const texts = log.list().map(({ text }) => text);
    const count = (text: string) => texts.filter((one) => one === text).length;
    expect(["down", "failover", "quiet"].map(count)).toEqual([100, 100, 1]);
    expect(texts.slice(0, 250)).toEqual(Array.from({ length: 250 }, (_, i) => `${1999 - i}`));
    expect(Math.max(...[...pages.values()].map(({ length }) => length))).toBe(32);
  },
);

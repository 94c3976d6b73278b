import { describe, expect, test } from "vitest";
import type { TableSpec } from "../../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import type { ThreadReport } from "../../../../node/meta/reports/thread-report.ts";
import { type ClusterState, usableNodes } from "../../../../operator/manager/core/cluster-state.ts";
import { findSlots } from "../../../../operator/manager/core/slot-changes.ts";
import { planMoves } from "../../../../operator/manager/moves/core/plan-moves.ts";
import { judgePressure } from "../../../../operator/manager/pressure/core/relief.ts";
import { PressureWatch } from "../../../../operator/manager/pressure/pressure-watch.ts";
import { ALL_WELL, placedCluster, withMove, withNodes } from "../../../support/managers/planned-clusters.ts";
import { moveSummary } from "../../../support/operator/cluster-observations.ts";

const MINUTE_MS = 60_000;
const SPREAD = { slots: 16, replicas: 2 };
const TOGETHER = { ...SPREAD, leaders: "Together" } as const;
const plain = (count: number): string[] => Array(count).fill("");

/** Returns a report of a busy command thread, whose time is shared equally by all tables. */
function threadOf(state: ClusterState, busyPercent = 90): ThreadReport {
  return { busyPercent, tables: [...state.tables.keys()].map((id) => [id, 80 / state.tables.size]) };
}

function loadsWith(firstSlot: number) {
  const figures = new Float64Array(16).fill(1e6);
  figures[0] = firstSlot * 1e6;
  return () => ({ bytes: figures, opsPerSecond: figures });
}

interface Case {
  readonly name: string;
  readonly nodes?: number;
  readonly tables: readonly Partial<TableSpec>[];
  /** The weight of slot 0, as a multiple of the others'. */
  readonly firstSlot?: number;
  readonly busyCount?: number;
  /** The expected blockers for the first node's disk pressure and thread pressure. */
  readonly disk?: string;
  readonly thread?: string;
}

const CASES: readonly Case[] = [
  { name: "they help an evenly loaded table", tables: [SPREAD] },
  { name: "they help a table with a replica on each of three nodes", tables: [{ slots: 16, replicas: 3 }] },
  {
    name: "they help if one slot has twice the load of each other slot",
    tables: [{ slots: 16, replicas: 3 }],
    firstSlot: 2,
  },
  {
    name: "they do not help with one hot slot",
    tables: [{ slots: 16, replicas: 3 }],
    firstSlot: 100,
    disk: "OneSlot",
    thread: "OneSlot",
  },
  {
    name: "they do not help a single-slot table",
    tables: [{ slots: 1, replicas: 3 }],
    disk: "OneSlot",
    thread: "OneSlot",
  },
  {
    name: "they do not help a single Together table",
    nodes: 2,
    tables: [TOGETHER],
    disk: "Together",
    thread: "Together",
  },
  {
    name: "they relieve the disks of several Together tables, but not the thread",
    nodes: 2,
    tables: [TOGETHER, TOGETHER, TOGETHER],
    thread: "Together",
  },
  { name: "they help if there is a Spread table besides a Together table", nodes: 2, tables: [TOGETHER, SPREAD] },
  {
    name: "they do not help a single node whose table has the default replica count",
    nodes: 1,
    tables: [{ slots: 16, replicas: null }],
    disk: "Everywhere",
    thread: "Everywhere",
  },
  { name: "they help a single node whose table has `replicas: 1`", nodes: 1, tables: [{ slots: 16, replicas: 1 }] },
  {
    name: "they do not relieve the thread if only one of three nodes is busy",
    tables: [SPREAD],
    busyCount: 1,
    thread: "FewBusy",
  },
  { name: "they help if two of three nodes are busy", tables: [SPREAD], busyCount: 2 },
];

describe("whether more nodes help", () => {
  test.each(CASES)("$name", ({ nodes = 3, tables, firstSlot = 1, busyCount = nodes, disk, thread }) => {
    const state = placedCluster(plain(nodes), tables);
    const members = usableNodes(state);
    const busy = new Map(members.slice(0, busyCount).map(({ id }) => [id, threadOf(state)]));
    const [first] = judgePressure(state, { busy, loadsOf: loadsWith(firstSlot) });
    expect(first).toMatchObject({ node: members[0]?.name, busyPercent: 90 });
    expect([first?.diskBlocker?.kind, first?.threadBlocker?.kind]).toEqual([disk, thread]);
  });

  test("more nodes do not help a table that is pinned by placement.nodes", () => {
    const names = usableNodes(placedCluster(plain(3), [])).map(({ name }) => name);
    const state = placedCluster(plain(3), [{ ...SPREAD, placement: { nodes: names } }]);
    const found = judgePressure(state, { busy: new Map(), loadsOf: loadsWith(1) });
    expect(found.map(({ diskBlocker }) => diskBlocker?.kind)).toEqual(Array(3).fill("Placement"));
  });

  test.each([
    { zones: plain(3), added: plain(1), tables: [SPREAD] },
    { zones: plain(3), added: plain(1), tables: [{ slots: 16, replicas: 3 }] },
    { zones: [..."abc"], added: [..."abc"], tables: [{ slots: 16, replicas: 3 }] },
    { zones: plain(2), added: plain(1), tables: [TOGETHER, TOGETHER, TOGETHER] },
  ])(
    "if judgePressure reports no blocker, the move planner does move replicas from every full disk to the added nodes: %j",
    ({ zones, added, tables }) => {
      const before = placedCluster(zones, tables);
      const old = usableNodes(before).map(({ id }) => id);
      const loadsOf = loadsWith(1);
      expect(judgePressure(before, { busy: new Map(), loadsOf })).toEqual([]);
      const view = { ...ALL_WELL, loadsOf, roomOf: (node: NodeId) => (old.includes(node) ? 0 : 1e9) };
      const grown = withNodes(before, added);
      const after = planMoves(grown, view).moves.reduce(withMove, grown);
      const held = (state: ClusterState, id: NodeId) =>
        findSlots(state, ({ replicas }) => replicas.some(({ node }) => node === id)).length;
      for (const id of old) expect(held(after, id)).toBeLessThanOrEqual(0.85 * held(before, id));
    },
  );
});

describe("a thread counts as busy", () => {
  /**
   * Simulates one minute for each character, and returns the number of busy nodes at the end.
   * `!` is a minute with running moves, `-` has no report, and `.` is 70 % busy. Any other character is 71 % busy.
   */
  function watch(minutes: string): number | undefined {
    const state = placedCluster(plain(3), [SPREAD]);
    let minute = "";
    const pressure = new PressureWatch({
      loadsOf: loadsWith(1),
      threadOf: () => (minute === "-" ? undefined : threadOf(state, minute === "." ? 70 : 71)),
      moves: () => moveSummary(minute === "!" ? { running: 1 } : undefined),
    });
    for (const [index, each] of [...minutes].entries()) {
      minute = each;
      pressure.watch(state, index * MINUTE_MS);
    }
    return pressure.report(state, (minutes.length - 1) * MINUTE_MS)?.length;
  }
  const busy = (count: number) => "x".repeat(count);

  test("after a quarter of an hour above 70 %", () => {
    expect([watch(busy(15)), watch(busy(16)), watch(".".repeat(60))]).toEqual([0, 3, 0]);
  });

  test.each([".", "-", "!"])(
    "only after 15 busy minutes in a row, so any interruption restarts the count: %s",
    (gap) => {
      expect([watch(busy(30) + gap + busy(15)), watch(busy(30) + gap + busy(16))]).toEqual([0, 3]);
    },
  );

  test("only while no replicas are moving", () => {
    expect(watch(`${busy(30)}!`)).toBeUndefined();
  });
});

/**
 * Tests leader balancing by load with tables of every kind, and disturbs the cluster during the first balancing step.
 * A run of `make swarm` is too short to cover this.
 */

import { expect, test } from "vitest";
import type { TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { findSlots, leaderNodeOf } from "../../../../operator/manager/core/slot-changes.ts";
import { WINDOW_MS } from "../../../../operator/manager/leader-load/core/load-history.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

/** The longest heartbeat interval at which a node still counts as alive. Fewer heartbeats make the simulation faster. */
const HEARTBEAT_MS = 1667;
const RANGE: Partial<TableSpec> = { slots: 3, orderedKeys: true, splitKeys: ["g", "n"] };
const CONSISTENT = { consistency: "Consistent" } as const;
const TABLES: Record<string, Partial<TableSpec>> = {
  ranges: { ...RANGE, ...CONSISTENT },
  "ranges-together": { ...RANGE, leaders: "Together" },
  "consistent-together": { slots: 2, leaders: "Together", ...CONSISTENT },
};
const NAMES = Array.from({ length: 6 }, (_, index) => `demo-nodes-${index}`);

function listSlots({ state }: ScriptedNodes) {
  return findSlots(state, () => true).map(({ table, index, slot }) => ({
    table: state.tables.get(table)?.table.name ?? "",
    index,
    leader: state.nodes.get(leaderNodeOf(slot) as never)?.node.name,
  }));
}

async function passUntil(play: ScriptedNodes, isMet: () => boolean): Promise<void> {
  for (let ms = 0; ms < 3 * WINDOW_MS && !isMet(); ms += 5 * HEARTBEAT_MS) await play.pass(5 * HEARTBEAT_MS);
  expect(isMet()).toBe(true);
}

/** The disturbances by name. `taker` is the node to which the first balancing step hands a slot. */
const DISTURBANCES: Record<string, (play: ScriptedNodes, taker: string) => Promise<unknown>> = {
  "a drain of the new leader": (play, taker) => play.post(`/v1/nodes/${taker}/drain`, { isDraining: true, owner: "o" }),
  "a new node": (play) => play.join(),
  async "a batch of restarts"(play, taker) {
    const reply = await play.post(`/v1/nodes/${taker}/restart-batch`, { candidates: NAMES, maxUnavailable: 2 });
    const { nodes } = reply as { nodes: string[] };
    expect(nodes).toHaveLength(1);
    await play.pass(5000);
    for (const number of [taker, ...nodes].map((name) => NAMES.indexOf(name))) {
      await play.restart(number);
      play.node(number).isStarting = false;
    }
  },
};

test.each(Object.entries(DISTURBANCES))(
  "load balancing settles with the busy slots on different leaders, despite a disturbance: %s",
  async (_, disturb) => {
    const play = await ScriptedNodes.onMachines([..."abcabc"], { slots: 4, replicas: 3 });
    play.stepMs = HEARTBEAT_MS;
    for (const [name, table] of Object.entries(TABLES))
      await play.session.putTable(name, { owner: "o", generation: 1, spec: tableSpec({ replicas: 3, ...table }) });
    await play.pass(30_000);
    const units = listSlots(play).filter(({ table, index }) => index === 0 || TABLES[table]?.leaders === undefined);
    const crowded = [...Map.groupBy(units, ({ leader }) => leader).values()].filter(({ length }) => length > 1);
    const hot = crowded.flatMap((own) => own.slice(-2)).slice(0, 4);
    const isHot = (slot: number, table: string) => hot.some((one) => one.table === table && one.index === slot);
    // Balancing moves the lighter of two busy slots. Make the plain table `t` heavier, so that another kind of table is moved.
    play.percentOf = (slot, table) => (isHot(slot, table) ? (table === "t" ? 40 : 25) : 0);
    const hotLeaders = () => listSlots(play).flatMap(({ table, index, leader }) => (isHot(index, table) ? leader : []));
    expect([hot.length, new Set(hotLeaders()).size]).toEqual([4, 2]);

    await passUntil(play, () => play.state.settings.loadMarks !== undefined);
    const [mark] = play.state.settings.loadMarks ?? [];
    await play.pass(5000);
    expect(await disturb(play, (mark && play.state.nodes.get(mark.to)?.node.name) ?? "")).not.toMatchObject({
      error: {},
    });
    await play.pass(30_000);
    await passUntil(play, () => new Set(hotLeaders()).size === hot.length);
    await play.pass(30_000);

    const placed = listSlots(play);
    expect(new Set(hotLeaders()).size).toBe(hot.length);
    for (const name of ["ranges-together", "consistent-together"])
      expect(new Set(placed.flatMap(({ table, leader }) => (table === name ? leader : []))).size).toBe(1);
    expect(play.session.mover.summary?.isBalanced).toBe(true);
    play.check = () => expect(listSlots(play)).toEqual(placed);
    await play.pass(90_000);
  },
);

/** Tests how a leading manager pauses and resumes replica moves when its nodes are rescheduled to other machines. */

import { expect, test } from "vitest";
import type { PlannedMove } from "../../../../operator/manager/moves/core/table-balance.ts";
import { MachineBook } from "../../../../operator/manager/moves/machine-book.ts";
import {
  LONGEST_PAUSE_MS,
  QUIET_MS,
  QUIET_WITH_NODE_DOWN_MS,
  RelocationPause,
} from "../../../../operator/manager/moves/relocation-pause.ts";
import { clusterWith, registerRequest } from "../../../support/managers/cluster-states.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

const countShared = (play: ScriptedNodes) =>
  play.slots.filter(({ replicas }) => new Set(replicas.map(({ node }) => play.state.nodes.get(node)?.machine)).size < 2)
    .length;

async function reschedule(play: ScriptedNodes, number: number, machine: string): Promise<void> {
  play.node(number).machine = machine;
  await play.restart(number);
  play.node(number).isStarting = false;
}

test("replicas move apart if two pods keep sharing a machine, but not if they share it only briefly during a rolling update", async () => {
  const play = await ScriptedNodes.onMachines(["m0", "m1", "m2"], { slots: 4 });
  await reschedule(play, 0, "m1");
  await play.pass(QUIET_MS * 0.6);
  expect(countShared(play)).toBeGreaterThan(0);
  await reschedule(play, 2, "m2");
  await play.pass(QUIET_MS * 0.6);
  await reschedule(play, 1, "m0");
  await play.pass(2000);
  expect([countShared(play), play.session.mover.running.finishedCount]).toEqual([0, 0]);
  await reschedule(play, 0, "m0");
  await play.elect();
  await play.pass(QUIET_MS - 5000);
  expect(countShared(play)).toBeGreaterThan(0);
  await play.pass(15_000);
  expect([countShared(play), play.holds[2]]).toEqual([0, 4]);
});

test("moves pause after a pod is rescheduled to another machine, and `pika rebalance` ends that pause", async () => {
  const play = await ScriptedNodes.onMachines(["m0", "m1", "m2"], { slots: 4 });
  await reschedule(play, 0, "m1");
  await play.pass(2000);
  expect(countShared(play)).toBeGreaterThan(0);
  await play.post("/v1/moves/rebalance");
  await play.pass(10_000);
  expect(countShared(play)).toBe(0);
});

test("a node's record gets the machine that the node has reported", () => {
  const book = new MachineBook();
  book.note(registerRequest(0, { machine: "m0" }));
  const located = book.record(clusterWith([""]));
  expect([...located.nodes.values()]).toMatchObject([{ machine: "m0" }]);
});

test.each([
  ["stays down", () => false, QUIET_WITH_NODE_DOWN_MS],
  ["keeps crashing", (nowMs: number) => nowMs % 20_000 === 0, LONGEST_PAUSE_MS],
])(
  "an unhealthy node delays the separation of colocated replicas only for a limited time: the node %s",
  (_what, isUp, expectedMs) => {
    const book = new MachineBook();
    book.note(registerRequest(0, { machine: "m0" }));
    const state = clusterWith([""]);
    const pause = new RelocationPause();
    const moves = [{ isSeparating: true } as PlannedMove];
    const times = Array.from({ length: 400 }, (_, step) => 10_000 * step);
    const endMs = times.find((nowMs) => !pause.isPaused(book.record(state), moves, { nowMs, isUp: () => isUp(nowMs) }));
    expect(endMs).toBe(expectedMs);
  },
);

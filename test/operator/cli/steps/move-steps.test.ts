/** Tests the CLI commands that wait for replica moves, against a fake manager whose replies depend on the virtual time. */

import { expect, test } from "vitest";
import { messageOf, OperatingError } from "../../../../node/base/errors.ts";
import { Output } from "../../../../operator/cli/output.ts";
import { createProgram, type ProgramDeps } from "../../../../operator/cli/program.ts";
import { settle, VirtualClock } from "../../../support/clocks/virtual-clock.ts";

const REST = { running: 0, pending: 0, bytes: 0, percent: 100, isBalanced: true, obstacles: [] };
const MOVING = { ...REST, running: 1, bytes: 2000, percent: 5 };
const obstacle = (reason: string, ...nodes: string[]) => ({ obstacles: [{ reason, text: `why: ${reason}`, nodes }] });
const PLAN = {
  summary: MOVING,
  count: 2,
  bytes: 4000,
  moves: [{ table: "t", slot: 0, from: "a", to: "b", bytes: 2000, stage: "planned" }],
  nodes: [{ name: "a", before: { replicas: 3, bytes: 6000 }, after: { replicas: 1, bytes: 2000 } }],
};

interface World {
  readonly moves?: object | undefined;
  readonly node?: object;
  readonly slot?: object;
}

async function pika(line: string, worldAt: (seconds: number) => World) {
  const clock = new VirtualClock();
  const now = () => worldAt(clock.monotonicMs() / 1000);
  const asked: unknown[] = [];
  const nodeOf = (name: string) => ({ id: name, name, state: "draining", replicas: 1, leads: 0, ...now().node });
  const manager = {
    status: async () => ({ epoch: 7, moves: now().moves }),
    node: async (name: string) => nodeOf(name),
    drain: async (name: string) => ({ node: nodeOf(name) }),
    previewDrain: async () => ({ replicas: 1, kept: 0, obstacles: [] }),
    retire: async (name: string) => {
      if (nodeOf(name).replicas > 0) throw new OperatingError("HoldsReplicas", "it holds replicas");
    },
    moves: async () => PLAN,
    rebalance: async () => asked.push("rebalance") && PLAN,
    cancelMoves: async () => ({ cancelled: 1, finishing: 2 }),
    moveSlot: async (...call: unknown[]) => asked.push(call),
    topology: async () => ({
      epoch: 7,
      tables: new Map([[1, { id: 1, name: "t", slots: 1 }]]),
      assignments: new Map([
        [
          1,
          [
            {
              leader: 1,
              replicas: [
                { id: 1, node: "c" },
                { id: 2, node: "a" },
              ],
              ...now().slot,
            },
          ],
        ],
      ]),
    }),
  };
  const texts: string[] = [];
  const output = new Output({ isTty: false, columns: 80, write: (text) => texts.push(text) });
  const deps = { version: "0", processes: [], output, clock, connectManagers: () => manager };
  let end: { error: string; seconds: number } | undefined;
  void createProgram(deps as unknown as ProgramDeps)
    .parseAsync(`node pika ${line} --manager http://m --secret-file s`.split(" "))
    .then(() => "", messageOf)
    .then((error) => {
      end = { error, seconds: Math.floor(clock.monotonicMs() / 1000) };
    });
  await settle();
  while (end === undefined && clock.monotonicMs() < 100_000) await clock.advanceAsync(250);
  return { ...end, asked, text: texts.join("") };
}

/** Returns a script in which the cluster is in the state `first` for three seconds, and in the state `then` afterwards. */
const after3 = (first: World, then: World) => (seconds: number) => (seconds < 3 ? first : then);
const EMPTY = { moves: MOVING, node: { replicas: 0 } };
const MARKED = { moves: MOVING, slot: { move: { from: 2 } } };
const MOVED = { moves: MOVING, slot: { replicas: [] } };

test.each<[string, World, World, number, string]>([
  ["rebalance --wait", { moves: MOVING }, { moves: REST }, 3, ""],
  ["rebalance --wait", { moves: undefined }, { moves: REST }, 3, ""],
  ["rebalance", { moves: MOVING }, {}, 0, ""],
  [
    "rebalance --wait",
    { moves: { ...MOVING, ...obstacle("NoRoom") } },
    { moves: { ...REST, ...obstacle("NoRoom") } },
    3,
    "why: NoRoom",
  ],
  ["rebalance --wait", { moves: { ...REST, ...obstacle("NodeAway") } }, { moves: REST }, 3, ""],
  ["rebalance --wait", { moves: MOVING }, { moves: { ...MOVING, ...obstacle("NodeAway") } }, 23, "why: NodeAway"],
  ["drain a --wait", { moves: { ...REST, ...obstacle("NoRoom", "b") } }, EMPTY, 3, ""],
  ["drain a", { moves: MOVING }, {}, 0, ""],
  ["drain a --wait", { moves: MOVING }, { moves: { ...REST, ...obstacle("TooFewNodes", "a") } }, 3, "why: TooFewNodes"],
  ["drain a --wait", { moves: MOVING }, { moves: REST, node: { state: "active" } }, 3, "the drain of a was cancelled"],
  ["retire a", { moves: MOVING }, EMPTY, 3, ""],
  ["retire a --force", { moves: MOVING }, EMPTY, 0, "it holds replicas"],
  ["move t/0 --to b --wait", MARKED, MOVED, 3, ""],
  ["move t/0 --to b --wait", MARKED, { moves: REST }, 3, "t/0 stays on a: its move was rolled back"],
  ["move t/1 --to b --wait", {}, {}, 0, "table t has the slots 0 to 0"],
  ["move u/0 --to b --wait", {}, {}, 0, "there is no table u"],
])(
  "a command that moves replicas waits or fails according to the state of the moves: case %#, `pika %s`",
  async (...[line, first, then, seconds, error]) => {
    expect(await pika(line, after3(first, then))).toMatchObject({ seconds, error });
  },
);

test("rebalance --wait shows progress and survives a restart of the manager", async () => {
  const { error, text } = await pika("rebalance --wait", (seconds) => {
    if (seconds > 1 && seconds < 5) throw new OperatingError("ManagerUnavailable", "no manager answered");
    return { moves: seconds < 5 ? MOVING : REST };
  });
  expect(error).toBe("");
  expect(text).toContain("moves: 5 % done, 1 running, 0 to come, 2 KiB to copy\nall moves are done");
});

test("rebalance --dry-run shows the plan and requests no move", async () => {
  const { asked, text } = await pika("rebalance --dry-run", () => ({}));
  expect(asked).toEqual([]);
  expect(text).toMatch(/^2 moves, 3.9 KiB.*t\/0 +a +b +2 KiB +planned\nand 1 more.*a +3 → 1 +5.9 KiB → 2 KiB/s);
  expect(JSON.parse((await pika("rebalance --dry-run -o json", () => ({}))).text)).toEqual(PLAN);
});

test.each([
  ["", "a"],
  [" --from c", "c"],
])("--from overrides the default source node of a move: `pika move%s` moves from %s", async (flag, from) => {
  const { asked } = await pika(`move t/0 --to b${flag}`, () => ({}));
  expect(asked).toEqual([["t", 0, { expectedEpoch: 7, from, to: "b" }]]);
});

test("`pika cancel` reports how many moves it cancelled, and how many are too far along to cancel", async () => {
  expect((await pika("cancel", () => ({}))).text).toContain("1 move cancelled; 2 past the hand-over will finish");
});

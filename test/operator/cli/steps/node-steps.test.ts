import { expect, test } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import { Output } from "../../../../operator/cli/output.ts";
import { createProgram } from "../../../../operator/cli/program.ts";
import { type NodeStepSource, runDrain, runRetire } from "../../../../operator/cli/steps/node-steps.ts";

const clock = new SystemClock();
const { signal } = new AbortController();
const node = { id: "a".repeat(32), name: "demo-nodes-2", replicas: 0, leads: 0, tables: [] as object[] };

function source(over: object = {}, preview: object = { kept: 0 }) {
  const asked: unknown[] = [];
  const say = (verb: string) => async (name: string, request: object) => {
    asked.push([verb, name, request]);
    return { node: { ...node, ...over } };
  };
  const answers = {
    status: async () => ({ epoch: 7 }),
    node: async () => node,
    drain: say("drain"),
    previewDrain: async () => preview,
    retire: say("retire"),
  };
  return { asked, source: answers as unknown as NodeStepSource };
}

function screen() {
  const texts: string[] = [];
  const output = new Output({ isTty: false, columns: 80, write: (text) => texts.push(text) });
  return { output, text: () => texts.join("") };
}

test("drain lists the node's replicas by table", async () => {
  const tables = [{ table: "orders", replicas: 21, leads: 10, only: 3 }];
  const { source: holder, asked } = source({ replicas: 21, leads: 10, tables });
  const { output, text } = screen();
  await runDrain(holder, { node: "demo-nodes-2", isCancelled: false, waits: false }, { output, clock, signal });
  expect(asked).toEqual([["drain", "demo-nodes-2", { expectedEpoch: 7, isDraining: true, owner: "cli" }]]);
  expect(text()).toBe(
    "demo-nodes-2 is draining: it gets no new replicas\n" +
      "it holds 21 replicas and leads 10 slots; they move to other nodes:\n" +
      "TABLE   REPLICAS  LEADS  NOWHERE ELSE\n" +
      "orders  21        10     3\n",
  );
});

test("drain does not promise to move replicas that cannot move", async () => {
  const preview = { replicas: 16, kept: 16, obstacles: [{ text: "table t: its only copy is down" }] };
  const { output, text } = screen();
  const options = { node: "demo-nodes-2", isCancelled: false, waits: false };
  await runDrain(source({ replicas: 16 }, preview).source, options, { output, clock, signal });
  expect(text()).not.toContain("they move");
  expect(text()).toContain("warning: 16 of its 16 replicas cannot move now\nwarning: table t: its only copy is down\n");
});

test("the CLI prints the result of draining an empty node, of cancelling a drain, and of retiring a node", async () => {
  const empty = source();
  const { output, text } = screen();
  await runDrain(empty.source, { node: "demo-nodes-2", isCancelled: false, waits: true }, { output, clock, signal });
  await runDrain(empty.source, { node: "demo-nodes-2", isCancelled: true, waits: true }, { output, clock, signal });
  await runRetire(empty.source, { node: "demo-nodes-2", isForced: true }, { output, clock, signal });
  expect(text()).toContain("it holds nothing: once it is stopped it can be retired");
  expect(text()).toContain("demo-nodes-2 is active");
  expect(text()).toContain(`demo-nodes-2 (${node.id}) is retired`);
  expect(empty.asked.slice(1)).toEqual([
    ["drain", "demo-nodes-2", { expectedEpoch: 7, isDraining: false, owner: "cli" }],
    ["retire", node.id, { expectedEpoch: 7, isForced: true }],
  ]);
});

test.each([
  [["drain", "n"], [["drain", "n", { expectedEpoch: 7, isDraining: true, owner: "cli" }]]],
  [["drain", "n", "--cancel"], [["drain", "n", { expectedEpoch: 7, isDraining: false, owner: "cli" }]]],
  [["retire", "n"], [["retire", node.id, { expectedEpoch: 7, isForced: false }]]],
  [["retire", "n", "--force"], [["retire", node.id, { expectedEpoch: 7, isForced: true }]]],
])("drain and retire send the current epoch with their request: %j", async (args, expected) => {
  const { source: answers, asked } = source();
  const { output } = screen();
  const targets: unknown[] = [];
  const deps = {
    version: "0",
    environment: {},
    processes: [],
    output,
    clock,
    connectManagers: (target: unknown) => {
      targets.push(target);
      return answers;
    },
  } as unknown as Parameters<typeof createProgram>[0];
  const where = ["--manager", "http://m:1,http://m:2", "--secret-file", "s"];
  await createProgram(deps).parseAsync(["node", "pika", ...args, ...where]);
  expect(targets).toEqual([{ urls: ["http://m:1", "http://m:2"], secretFile: "s" }]);
  expect(asked).toEqual(expected);
});

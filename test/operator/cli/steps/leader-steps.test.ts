import { expect, test, vi } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { messageOf, OperatingError } from "../../../../node/base/errors.ts";
import { WARMING_LIMIT_MS } from "../../../../node/meta/api/warming-api.ts";
import { Output } from "../../../../operator/cli/output.ts";
import { createProgram, type ProgramDeps } from "../../../../operator/cli/program.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";

/**
 * Runs the command line against a fake manager that gives `replies` in order, and repeats the last one.
 * A string reply is thrown as an error with that code.
 */
function run(line: string, ...replies: (object | string)[]) {
  return runWithLeaders(line, ["a"], replies);
}

/** @param leaders the leader of slot t/3 after each number of requests. The last one stays, and "" is no leader. */
async function runWithLeaders(line: string, leaders: readonly string[], replies: (object | string)[]) {
  const step = vi.fn(async () => {
    const reply = replies.length > 1 ? replies.shift() : replies[0];
    if (typeof reply === "string") throw new OperatingError(reply, reply);
    return reply;
  });
  const source = {
    status: async () => ({ epoch: step.mock.calls.length }),
    topology: async () => {
      const epoch = step.mock.calls.length;
      const name = leaders[epoch] ?? leaders.at(-1);
      const slot = { leader: name === "" ? -1 : 0, replicas: [{ node: `id of ${name}` }] };
      return { epoch, tables: new Map([[1, { id: 1, name: "t" }]]), assignments: new Map([[1, { 3: slot }]]) };
    },
    node: async (name: string) => ({ id: `id of ${name}`, isAlive: name !== "dead" }),
    failOver: step,
    handOver: step,
  };
  const texts: string[] = [];
  const output = new Output({ isTty: false, columns: 80, write: (text) => texts.push(text) });
  const clock = new VirtualClock();
  const deps = { version: "0", processes: [], output, clock, connectManagers: () => source };
  const program = createProgram(deps as unknown as ProgramDeps);
  for (const command of program.commands) command.configureOutput({ writeErr: () => {} });
  const done = program
    .parseAsync(`${line} --manager http://127.0.0.1:1 --secret-file s`.split(" "), { from: "user" })
    .then(() => "", messageOf);
  while ((await Promise.race([done, nextTurn()])) === undefined) clock.advance(1000);
  return { step, text: texts.join(""), error: await done };
}

test("`pika failover` retries after ManagerSettling or EpochChanged, and sends the newest epoch", async () => {
  const { step, ...said } = await run("failover t/3 --to b --accept-data-loss", "ManagerSettling", "EpochChanged", {
    moved: 1,
    left: 0,
  });
  expect(step).toHaveBeenLastCalledWith(
    { table: "t", slot: 3 },
    { expectedEpoch: 2, to: "id of b", acceptsDataLoss: true },
  );
  expect(said).toEqual({ text: "slot t/3 got a new leader\n", error: "" });
});

test.each([
  ["failover t/3", ["a", "b"], 1],
  ["failover t/3", ["", "b"], 1],
  ["failover t/3", ["a", ""], 2],
  ["failover t/3 --to b", ["a", "b"], 1],
  ["failover t/3 --to c", ["a", "b"], 2],
])("`pika %s` moves the slot only once if its manager is replaced: leaders %j", async (line, leaders, requestCount) => {
  const { step, ...said } = await runWithLeaders(line, leaders, ["NoLeader", { moved: 1, left: 0 }]);
  expect([step.mock.calls.length, said]).toEqual([requestCount, { text: "slot t/3 got a new leader\n", error: "" }]);
});

test("`failover --accept-data-loss` succeeds if all slots that lost their majority recover, and warns about the remaining slots", async () => {
  const reply = { moved: 9, left: 2, reason: "why", majorities: { replaced: 8, left: 0 } };
  expect(await run("failover a --accept-data-loss", reply)).toMatchObject({
    text:
      "the lost majority of 8 slots of a was replaced: acknowledged writes may be lost\n" +
      "1 slot of a got a new leader\n" +
      "warning: 2 slots of a got no new leader: why\n",
    error: "",
  });
});

test("handover waits until the node leads nothing, and can be undone", async () => {
  expect(await run("handover a", { pending: 2, kept: 0 }, { pending: 0, kept: 0 })).toMatchObject({
    text: expect.stringContaining("it leads no slot"),
    error: "",
  });
  const { step, error } = await run("handover a --undo", { pending: 0, kept: 4 });
  expect([step.mock.calls, error]).toEqual([[["a", { isRelieved: false }]], ""]);
});

test("handover waits through a warming of a minute, and prints its progress in a few lines", async () => {
  const warmings = Array.from({ length: 60 }, (_, second) => ({
    pending: 2,
    kept: 0,
    warming: { percent: second, sentBytes: second * 2 ** 20 },
  }));
  const { step, text, error } = await run("handover a", ...warmings, { pending: 2, kept: 0 }, { pending: 0, kept: 0 });
  expect([error, text.match(/\d+(?=% done, .* sent\n)/g)]).toEqual(["", ["0", "20", "40"]]);
  expect(step).toHaveBeenNthCalledWith(1, "a", { isRelieved: true, warmingMs: WARMING_LIMIT_MS });
  expect(step).toHaveBeenLastCalledWith("a", { isRelieved: true, warmingMs: 0 });
});

test.each<[string, object | string, string]>([
  ["failover a", { moved: 1, left: 2, reason: "why" }, "2 slots of a got no new leader: why"],
  ["failover a --accept-data-loss", { moved: 1, left: 2, reason: "why", majorities: { replaced: 1, left: 2 } }, "why"],
  ["failover a", "EpochChanged", "EpochChanged"],
  ["failover t/x", {}, "a slot such as orders/3"],
  ["handover a", { pending: 1, kept: 0 }, "a still leads 1 slot: 1 will go once"],
  ["handover a", { pending: 0, kept: 3 }, "no other node can take 3"],
  ["handover dead", { pending: 0, kept: 3 }, "use `pika failover dead`"],
])("an unsuccessful failover or hand-over fails with the cause: `pika %s`, reply %j", async (line, reply, words) => {
  expect((await run(line, reply)).error).toContain(words);
});

/** Tests SCANX, PKSCANRANGE and PKRSCANRANGE through client connections. */

import { expect, onTestFinished, test, vi } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { KeyRangeWalk } from "../../../../node/calls/multi-slot/key-range-walk.ts";
import { KeyPage, STEP_RECORDS } from "../../../../node/commands/multi-slot/key-page.ts";
import { RespClient } from "../../../support/clients/resp-client.ts";
import { randomName, randomRange } from "../../../support/commands/name-range-model.ts";
import { Harness, type HarnessNode } from "../../../support/nodes/server-harness.ts";
import { budget, hangLimitMs, seedOr } from "../../../support/random-budget.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";
import { waitFor } from "../../../support/wait-for.ts";

const NAMES = { from: "scanx", forward: "PKSCANRANGE", reverse: "PKRScanRange" };

/** Starts `nodeCount` nodes, and connects a client to the last one. */
async function start(slots: number, nodeCount: number) {
  const harness = await new Harness({ nodeCount, tables: [{ name: "default", slots }] }).start();
  const socket = await RespClient.connect((harness.nodes.at(-1) as HarnessNode).port);
  onTestFinished(async () => {
    vi.restoreAllMocks();
    socket.close();
    await harness.stop();
  });
  const call = (...words: string[]) => socket.call(words);
  const fill = (count: number) =>
    call("MSET", ...Array.from({ length: count }, (_, i) => [`k${10_000 + i}`, "v"]).flat());
  return { harness, socket, call, fill };
}

/** Calls `run` after each of the internal SCAN commands of which a range scan consists. */
function afterSteps(run: () => void) {
  const { addScan } = KeyPage.prototype;
  return vi.spyOn(KeyPage.prototype, "addScan").mockImplementation(function (this: KeyPage, reply) {
    run();
    return addScan.call(this, reply);
  });
}

test.each([
  { slots: 1, nodeCount: 1, how: "alone" },
  { slots: 1, nodeCount: 2, how: "in a transaction" },
  { slots: 8, nodeCount: 3, how: "alone" },
  { slots: 8, nodeCount: 2, how: "by another topology" },
])(
  "key range scans return the keys in sorted pages: $slots slots on $nodeCount nodes, $how",
  { timeout: hangLimitMs() },
  async ({ slots, nodeCount, how }) => {
    const { harness, socket, call } = await start(slots, nodeCount);
    const random = new RandomSource(seedOr(1) + slots + nodeCount);
    const names = [...new Set(Array.from({ length: 900 }, () => randomName(random)))];
    const strings = new Map(
      names.filter((_, i) => i % 3 > 0).map((name, i) => [name, i === 7 ? "v".repeat(20_000) : `v${i}`]),
    );
    const sets = new Map(names.filter((name) => !strings.has(name)).map((name) => [name, ""]));
    await socket.exchange([["MSET", ...[...strings].flat()], ...[...sets.keys()].map((name) => ["SADD", name, "m"])]);
    if (how === "by another topology") harness.links.onRequest = (request) => ({ ...request, epoch: 9 });
    for (let round = 0; round < budget(30); round++) {
      const { form, words, replyFor } = randomRange(random);
      const type = random.pick(["string", "SET", form === "from" ? "String" : "string_with_value"]);
      if (how === "in a transaction") await call("MULTI");
      const reply = await call(NAMES[form], type, ...words);
      const expected = replyFor(type === "SET" ? sets : strings, type === "string_with_value");
      expect(reply === "QUEUED" ? await call("EXEC") : [reply], JSON.stringify([form, type, words])).toEqual([
        expected,
      ]);
    }
  },
);

test("a range scan with invalid arguments is refused without being forwarded", async () => {
  const { harness, call } = await start(4, 2);
  for (const type of ["stream", "string_with_value"])
    expect(await call("SCANX", type, "")).toEqual({ error: "ERR invalid DB for ''" });
  expect(await call("SCANX", "hash", "", "COUNT", "0")).toEqual({
    error: "ERR value is not an integer or out of range",
  });
  expect(await call("PKRSCANRANGE", "zset", "a", "b")).toEqual({ error: "ERR Invalid argument: error in given range" });
  expect(harness.links.arrived).toEqual([]);
});

test("a range scan yields to the event loop between its steps, even in a table with one slot", async () => {
  const { harness, call, fill } = await start(1, 1);
  await fill(3.5 * STEP_RECORDS);
  const turns = new Set<number>();
  afterSteps(() => turns.add(harness.executors.turnCount));
  expect(await call("PKRSCANRANGE", "string", "", "", "LIMIT", "2")).toEqual(["k13497", ["k13499", "k13498"]]);
  expect(turns.size).toBe(4);
});

test("SCANX sends another node one request for all the slots that it leads", async () => {
  const { harness, call, fill } = await start(8, 2);
  await fill(100);
  harness.links.arrived = [];
  expect(await call("SCANX", "string", "k1005", "COUNT", "1")).toEqual(["k10051", ["k10050"]]);
  expect(harness.links.arrived).toEqual(["SCANX"]);
});

test("PKSCANRANGE omits keys that are deleted or change their type before their values are read", async () => {
  const { harness, call, fill } = await start(1, 2);
  await fill(4);
  const other = await harness.client(0);
  const release = harness.links.hold("answers");
  const steps = afterSteps(() => {});
  const reply = call("PKSCANRANGE", "string_with_value", "", "", "LIMIT", "3");
  await waitFor(() => steps.mock.calls.length > 0);
  await other.send("DEL k10000 k10001\r\nSADD k10001 m\r\n").expect(":2\r\n:1\r\n");
  release();
  expect(await reply).toEqual(["k10003", ["k10002", "v"]]);
});

test("the client's node completes a range scan that a leader aborts", async () => {
  const { call, fill } = await start(8, 2);
  await fill(100);
  const { overSlots } = KeyRangeWalk.prototype;
  vi.spyOn(KeyRangeWalk.prototype, "overSlots").mockImplementation(function (this: KeyRangeWalk, slots) {
    const task = overSlots.call(this, slots);
    task.finishNow?.();
    return task;
  });
  expect(await call("SCANX", "string", "k10097")).toEqual(["", ["k10097", "k10098", "k10099"]]);
});

test("the leader stops a range scan when the client is killed", async () => {
  const { harness, socket, call } = await start(1, 2);
  const id = await call("CLIENT", "ID");
  // Each internal SCAN returns the cursor 1, so the range scan never ends by itself.
  const steps = vi.spyOn(KeyPage.prototype, "addScan").mockReturnValue("1");
  void socket.exchange([["SCANX", "string", ""]]).catch(() => {});
  await waitFor(() => steps.mock.calls.length > 2);
  await (await harness.client(1)).send(`CLIENT KILL ID ${id}\r\n`).expect(":1\r\n");
  await waitFor(async () => {
    const before = steps.mock.calls.length;
    for (let turn = 0; turn < 20; turn++) await nextTurn();
    return steps.mock.calls.length === before;
  });
});

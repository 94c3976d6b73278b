import { expect, test } from "vitest";
import type { ManagerPort } from "../../operator/controllers/manager-port.ts";
import type { Transport } from "../../operator/kube/transport.ts";
import type { OperatorPlace, OperatorWraps } from "../kube/ground/operator-ground.ts";
import { MortalOperator } from "./mortal-operator.ts";

const PATH = "/api/v1/namespaces/team/secrets/demo";

/**
 * Starts a fake operator that dies before or after its first write. `send` plays the API server, and `write` sends that write.
 */
async function mortal(send: () => Promise<never>, ...moments: ("before" | "after")[]) {
  let transport: Transport | undefined;
  const start = ({ wrapTransport, wrapManager }: OperatorWraps) => {
    transport = wrapTransport?.({ send } as unknown as Transport);
    wrapManager?.({} as ManagerPort);
    return { polls: () => 0, stop: async () => {} };
  };
  const operator = await MortalOperator.start({
    namespace: "team",
    operator: async (wraps: OperatorWraps) => start(wraps),
  } as unknown as OperatorPlace);
  operator.expect(moments.map((when) => ({ write: "delete secrets/demo", occurrence: 1, when })));
  const write = async () => transport?.send({ verb: "delete", resource: "secrets", path: PATH } as never);
  return { operator, write };
}

test.each([
  ["successful", async () => ({}) as never],
  [
    "refused",
    async () => {
      throw new Error("409 Conflict");
    },
  ],
])("the crash-test operator dies after a write that is %s", async (_what, send) => {
  const { operator, write } = await mortal(send, "after");
  expect([operator.isDoomed, operator.isDead]).toEqual([false, false]);
  await expect(write()).rejects.toThrow("this operator is dead");
  expect([operator.isDoomed, operator.isDead]).toEqual([true, true]);
});

test("the crash-test operator can die before a write, which is then not sent", async () => {
  const sent: string[] = [];
  const { operator, write } = await mortal(async () => sent.push("it") as never, "before");
  await expect(write()).rejects.toThrow("this operator is dead");
  expect(operator.isDead).toBe(true);
  expect(sent).toEqual([]);
});

test("when the crash-test operator dies, its replacement inherits the remaining crash points", async () => {
  const sent: string[] = [];
  const { operator, write } = await mortal(async () => sent.push("it") as never, "before", "after");
  await expect(write()).rejects.toThrow("this operator is dead");
  expect(operator.awaited).toMatchObject([{ when: "after" }]);
  const second = await operator.startSuccessor();
  await expect(write()).rejects.toThrow("this operator is dead");
  expect([second.isDead, second.awaited, sent]).toEqual([true, [], ["it"]]);
  const third = await second.startSuccessor();
  await write();
  expect(third.isDead).toBe(false);
});

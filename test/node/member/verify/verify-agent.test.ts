/** Tests a node's verify agent together with a manager's relay, connected directly instead of over HTTP. */

import { expect, test } from "vitest";
import type { ManagerAgent } from "../../../../node/member/manager-agent.ts";
import { VerifyAgent } from "../../../../node/member/verify/verify-agent.ts";
import type { VerifyResultRequest, VerifyState, VerifyStep } from "../../../../node/meta/api/verify-api.ts";
import type { NodeId, ReplicaId } from "../../../../node/meta/ids.ts";
import { VerifyRelay } from "../../../../operator/manager/tables/verify-relay.ts";
import { settle, VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { TABLE } from "../../../support/storage/test-log.ts";

const NODE = "1".repeat(32) as NodeId;

test("a node polls for verification jobs only once it is registered, and runs at most two at a time", async () => {
  const clock = new VirtualClock();
  const node = await new TestDataPlane(new TestDisk()).lead(1);
  const relay = new VerifyRelay(clock);
  const managers = {
    isConfirmed: false,
    caller: { nodeId: NODE },
    ask: async (_method: string, path: string, call: { body: VerifyResultRequest; signal: AbortSignal }) =>
      path === "/v1/verify/poll" ? await relay.poll(NODE, call.signal) : relay.noteResult(call.body),
  };
  const agent = new VerifyAgent(managers as unknown as ManagerAgent, node.plane.replicas, clock);
  const send = (job: string, action: VerifyStep["action"]): Promise<VerifyState | undefined> =>
    relay.send(NODE, { job, action, table: TABLE, slot: 0, replica: 1 as ReplicaId }, new AbortController().signal);
  await agent.start();
  await settle();
  const early = send("early", "open");
  await clock.advanceAsync(3000);
  expect(await early).toBeUndefined();

  managers.isConfirmed = true;
  await clock.advanceAsync(1000);
  expect(await Promise.all(["a", "b", "c"].map((job) => send(job, "open")))).toMatchObject([
    { state: "open" },
    { state: "open" },
    { state: "failed", reason: expect.stringContaining("busy") },
  ]);
  await send("a", "hash");
  expect(await send("a", "wait")).toMatchObject({ state: "done", keyCount: 0 });
  await clock.advanceAsync(10_000);
  expect(await send("b", "hash")).toMatchObject({ state: "failed", reason: expect.stringContaining("timeout") });
  await agent.stop();
  await node.plane.stop();
});

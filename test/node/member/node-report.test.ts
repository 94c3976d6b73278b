import { expect, test } from "vitest";
import { NodeReporter, type ReportSources } from "../../../node/member/node-report.ts";
import { ReplicaMachine } from "../../support/replica-machine.ts";

test("a replica that is being dropped is not reported", async () => {
  const machine = await ReplicaMachine.withReplicas(2);
  const reporter = new NodeReporter({ plane: () => machine.plane, peering: () => undefined } as ReportSources);
  const dropped = machine.host.drop([machine.replica(0)]);
  expect([...reporter.positions()].map(([id]) => id)).toEqual([2]);
  await dropped;
});

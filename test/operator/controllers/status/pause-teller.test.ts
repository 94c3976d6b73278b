import { expect, test } from "vitest";
import { PauseTeller } from "../../../../operator/controllers/status/pause-teller.ts";
import { memberReply } from "../../../support/operator/cluster-observations.ts";

const cluster = { metadata: { namespace: "team", name: "demo" } };
const node = (endedMs: number) => memberReply("demo-nodes-2", { lastPause: { slots: 21, durationMs: 3140, endedMs } });

function teller() {
  const told: string[] = [];
  const events = {
    record: ({ reason, message }: { reason: string; message: string }) => told.push(`${reason}: ${message}`),
  };
  return { told, teller: new PauseTeller(events as never) };
}

test("a node that is back is told once, with how long its slots paused", () => {
  const { told, teller: pauses } = teller();
  pauses.tell(cluster, [memberReply("demo-nodes-2")], 0);
  pauses.tell(cluster, [node(1000)], 2000);
  pauses.tell(cluster, [node(1000)], 3000);
  expect(told).toEqual(["NodeBack: demo-nodes-2 is back; the 21 slots that it led paused 3.1 s"]);
  pauses.tell(cluster, [node(9000)], 9500);
  expect(told).toHaveLength(2);
});

test("an operator that has just started tells what has just happened, and nothing old", () => {
  const late = teller();
  late.teller.tell(cluster, [node(1000)], 500_000);
  late.teller.tell(cluster, [node(1000)], 505_000);
  expect(late.told).toEqual([]);
  const fresh = teller();
  fresh.teller.tell(cluster, [node(1000)], 20_000);
  expect(fresh.told).toHaveLength(1);
});

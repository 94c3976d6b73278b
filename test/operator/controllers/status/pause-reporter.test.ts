import { expect, test } from "vitest";
import { PauseReporter } from "../../../../operator/controllers/status/pause-reporter.ts";
import { memberReply } from "../../../support/operator/cluster-observations.ts";

const cluster = { metadata: { namespace: "team", name: "demo" } };
const node = (endedMs: number) => memberReply("demo-nodes-2", { lastPause: { slots: 21, durationMs: 3140, endedMs } });

function reporter() {
  const reported: string[] = [];
  const events = {
    record: ({ reason, message }: { reason: string; message: string }) => reported.push(`${reason}: ${message}`),
  };
  return { reported, reporter: new PauseReporter(events as never) };
}

test("a node that returns causes one NodeBack event, which says how long its slots were unavailable", () => {
  const { reported, reporter: pauses } = reporter();
  pauses.report(cluster, [memberReply("demo-nodes-2")], 0);
  pauses.report(cluster, [node(1000)], 2000);
  pauses.report(cluster, [node(1000)], 3000);
  expect(reported).toEqual(["NodeBack: demo-nodes-2 is back; the 21 slots that it led paused 3.1 s"]);
  pauses.report(cluster, [node(9000)], 9500);
  expect(reported).toHaveLength(2);
});

test("a newly started operator emits NodeBack for a node that returned recently, but not for one that returned long ago", () => {
  const late = reporter();
  late.reporter.report(cluster, [node(1000)], 500_000);
  late.reporter.report(cluster, [node(1000)], 505_000);
  expect(late.reported).toEqual([]);
  const fresh = reporter();
  fresh.reporter.report(cluster, [node(1000)], 20_000);
  expect(fresh.reported).toHaveLength(1);
});

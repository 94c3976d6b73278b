import { expect, test } from "vitest";
import type { NodeLoad, NodeReply, StatusReply } from "../../../../../node/meta/api/manager-api.ts";
import type { ClusterObservation } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { makeFinding } from "../../../../../operator/diagnosis/finding.ts";
import { isWritten } from "../../../../../operator/kube/core/status-change.ts";
import { leads, memberReply } from "../../../../support/operator/cluster-observations.ts";
import { Reconciles } from "../../../../support/operator/reconciles.ts";

const GB = 1e9;

function node(number: number, load: Partial<NodeLoad>, over: Partial<NodeReply> = {}): NodeReply {
  const whole = { diskBytes: GB, roomBytes: 8 * GB, tables: [], ...load } as NodeLoad;
  return memberReply(`demo-nodes-${number}`, { isReady: true, leads: 4, replicas: 8, load: whole, ...over });
}

const disk = (state: string, availableBytes = GB): Partial<NodeLoad> => ({
  disk: { state, sizeBytes: 10 * GB, availableBytes },
});

function withSecond(second: NodeReply, status: Partial<StatusReply> = {}): Partial<ClusterObservation> {
  return { manager: leads(3, { members: [node(0, {}), second, node(2, {})], ...status }) };
}

test("low disk space only warns, but a full disk sets Ready and Available to False until space is freed", () => {
  const cluster = new Reconciles();
  cluster.next(withSecond(node(1, disk("Ok"))));
  expect(cluster.states("Ready", "Available", "DiskSpaceLow")).toEqual(["True Ready", "True AllSlotsLed", undefined]);
  expect(cluster.next(withSecond(node(1, disk("Low"))))).toEqual(["Warning DiskSpaceLow"]);
  expect(cluster.states("Ready", "DiskSpaceLow")).toEqual(["True Ready", "True DiskSpaceLow"]);
  expect(cluster.next(withSecond(node(1, disk("Full"))))).toEqual(["Warning DiskFull"]);
  expect(cluster.states("Ready", "Available", "DiskSpaceLow")).toEqual([
    "False DiskFull",
    "False DiskFull",
    "True DiskFull",
  ]);
  expect(cluster.message("Ready")).toMatch(/full on demo-nodes-1: writes .* are refused.*spec\.nodes\.storage\.size/);
  const before = cluster.status;
  cluster.next(withSecond(node(1, disk("Full", GB / 2))));
  expect(isWritten(before, cluster.status)).toBe(true);
  expect(cluster.next(withSecond(node(1, disk("Ok"))))).toEqual(["Normal DiskSpaceRecovered", "Normal Ready"]);
});

test("the cluster stays Ready if the node with a full disk leads no slots", () => {
  const cluster = new Reconciles();
  cluster.next(withSecond(node(1, disk("Full"), { leads: 0 })));
  expect(cluster.states("Ready", "DiskSpaceLow")).toEqual(["True Ready", "True DiskFull"]);
});

test("the disk warning is not repeated after a node restart or a manager outage", () => {
  const cluster = new Reconciles();
  cluster.next(withSecond(node(1, disk("Low"))));
  const events = [
    ...cluster.next(withSecond(node(1, disk("Low"), { isAlive: false }))),
    ...cluster.next(withSecond(node(1, {}, { isReady: false }))),
    ...cluster.next({ manager: { kind: "Unavailable", message: "" } }),
    ...cluster.next(withSecond(node(1, disk("Low")))),
  ];
  expect(events.filter((event) => event.includes("Disk"))).toEqual([]);
});

test("an I/O error and an unreachable leader are reported with their own reasons", () => {
  const cluster = new Reconciles();
  cluster.next(withSecond(node(1, {})));
  const failing = { disk: { state: "WriteFailed", sizeBytes: GB, availableBytes: GB, errorCode: "EROFS" } };
  expect(cluster.next(withSecond(node(1, failing)))).toEqual(["Warning DiskWriteFailed"]);
  expect(cluster.message("Available")).toContain("demo-nodes-1 (EROFS)");
  const findings = [makeFinding("PeerUnreachable", { title: "", text: "a cannot reach b" })];
  expect(cluster.next(withSecond(node(1, {}), { findings }))).toEqual(["Warning PeerUnreachable"]);
});

test("a full disk does not block a scale-out", () => {
  const cluster = new Reconciles({ nodes: { replicas: 5 } });
  cluster.next(withSecond(node(1, disk("Full"))));
  expect(cluster.plan?.spread?.spread).toEqual(new Map([["", 5]]));
  expect(cluster.plan?.desired?.spec.nodes).toBe(5);
});

test.each<[string, (number: number) => NodeReply]>([
  ["DiskSpaceLow", (number) => node(number, disk("Low"))],
  ["DiskFull", (number) => node(number, disk("Full"))],
  [
    "DiskFillingUp",
    (number) => node(number, disk("Ok"), { diskForecast: { bytesPerDay: GB, fullInSeconds: 600, basisSeconds: 60 } }),
  ],
])(
  "a disk warning emits an event when it appears, but not when only the set of affected nodes changes: %s",
  (reason, unhealthy) => {
    const cluster = new Reconciles();
    const counts = [[], [1], [1, 2], [2], [0, 1, 2], [], [0]].map((numbers) => {
      const members = [0, 1, 2].map((number) =>
        numbers.includes(number) ? unhealthy(number) : node(number, disk("Ok")),
      );
      return cluster.next({ manager: leads(3, { members }) }).filter((event) => event === `Warning ${reason}`).length;
    });
    expect(counts).toEqual([0, 1, 0, 0, 0, 0, 1]);
  },
);

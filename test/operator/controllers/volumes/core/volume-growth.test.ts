import * as fc from "fast-check";
import { expect, test } from "vitest";
import { present } from "../../../../../node/base/assert.ts";
import type { NodeReply } from "../../../../../node/meta/api/manager-api.ts";
import { clusterSpec } from "../../../../../operator/api/v1alpha1/pika-cluster.ts";
import type { Claim, ClusterObservation } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { reportedPartOf } from "../../../../../operator/controllers/core/health/notices.ts";
import { memberNamed } from "../../../../../operator/controllers/pods/core/node-places.ts";
import { GROWTH_REFUSED, LAST_GROWTH } from "../../../../../operator/controllers/volumes/core/growth-marks.ts";
import { reportGrowth } from "../../../../../operator/controllers/volumes/core/growth-status.ts";
import { judgeClaims, planClaims } from "../../../../../operator/controllers/volumes/core/plan-claims.ts";
import { judgeGrowth } from "../../../../../operator/controllers/volumes/core/volume-growth.ts";
import { toBytes } from "../../../../../operator/resources/stateful-sets.ts";
import { CLUSTER_ID, leads, memberReply, NOW_MS, observe } from "../../../../support/operator/cluster-observations.ts";
import { budget } from "../../../../support/random-budget.ts";

const SPREAD = new Map([["", 3]]);
const agoText = (minutes: number) => new Date(NOW_MS - minutes * 60_000).toISOString();

interface Volume {
  readonly request?: string;
  readonly capacity?: string;
  readonly fileSystem?: string;
  readonly usedShare?: number;
  /** The size of the node's own files. */
  readonly data?: string;
  readonly archiveLog?: string;
  readonly annotations?: Record<string, string>;
  readonly ageMinutes?: number;
  readonly status?: object;
  /** Overrides for the manager's view of the node. Null means that the node has not joined. */
  readonly node?: Partial<NodeReply> | null;
}

function cluster(volumes: readonly Volume[], storage: object = { maxSize: "100Gi" }): ClusterObservation {
  const parts = volumes.map((volume, i) => {
    const { request = "10Gi", capacity = request, fileSystem = capacity, usedShare = 0.1, ageMinutes = 999 } = volume;
    const metadata = {
      name: `data-demo-nodes-${i}`,
      creationTimestamp: agoText(ageMinutes),
      labels: { "app.kubernetes.io/component": "node" },
      annotations: { "pika.io/cluster-id": CLUSTER_ID, ...volume.annotations },
    };
    const status = { phase: "Bound", capacity: { storage: capacity }, ...volume.status };
    const claim = { metadata, spec: { resources: { requests: { storage: request } } }, status } as Claim;
    // The watermark is a tenth of the file system.
    const sizeBytes = toBytes(fileSystem);
    const roomBytes = Math.floor((1 - usedShare) * 0.9 * sizeBytes);
    const disk = { state: usedShare < 0.8 ? "Ok" : "Low", sizeBytes, availableBytes: roomBytes + sizeBytes / 10 };
    const diskBytes = volume.data === undefined ? sizeBytes - disk.availableBytes : toBytes(volume.data);
    const archiveLogBytes = toBytes(volume.archiveLog ?? "0");
    const over = {
      silentMs: 500,
      load: { disk, roomBytes, diskBytes, archiveLogBytes },
      ...volume.node,
    } as Partial<NodeReply>;
    return { claim, members: volume.node === null ? [] : [memberReply(`demo-nodes-${i}`, over)] };
  });
  const manager = leads(3, { members: parts.flatMap(({ members }) => members) });
  return observe({ nodes: { storage } }, { claims: parts.map(({ claim }) => claim), manager });
}

const plan = (observation: ClusterObservation) =>
  planClaims(observation, CLUSTER_ID, { spread: SPREAD, leaving: new Map() });
const requestOf = (body: object) => (body as Claim).spec?.resources?.requests?.storage;
const sizes = (observation: ClusterObservation) => plan(observation).flatMap(({ body }) => requestOf(body) ?? []);
const canGrow = (observation: ClusterObservation, name: string) => {
  const node = present(memberNamed(observation, name), "a node");
  return judgeGrowth(observation, node, { refused: new Set(), unchangedMs: new Map() }) === "grows";
};
const grown = (size: string, from: string, minutes: number) => {
  const time = agoText(minutes);
  return { [LAST_GROWTH]: JSON.stringify({ size, fromBytes: toBytes(from), time, firstTime: time }) };
};
const filling = (perDay: string) => ({
  diskForecast: { bytesPerDay: toBytes(perDay), fullInSeconds: 1, basisSeconds: 3600 },
});
const FULL = { usedShare: 0.71 };
const REFUSED = { [GROWTH_REFUSED]: JSON.stringify({ message: "forbidden", time: agoText(1) }) };

test.each([
  ["200Mi", "1Gi", "300Mi"],
  ["675Mi", "2Gi", "1013Mi"],
  ["15Gi", "1Ti", "23Gi"],
  ["10G", "1Ti", "14Gi"],
  ["10Gi", "16Gi", "16Gi"],
  ["10Gi", "12G", "12G"],
])("a full volume of %s with maxSize %s grows to %s", (size, maxSize, next) => {
  expect(sizes(cluster([{ ...FULL, request: size }], { size, maxSize }))).toEqual([next]);
});

test.each<[what: string, volume: Volume, step: string | undefined, blocker?: string]>([
  ["is below 70 %", { usedShare: 0.69 }, undefined],
  ["is at 70 %", FULL, "15Gi"],
  ["is above 70 % only with the archiver's log", { usedShare: 0.75, archiveLog: "600Mi" }, undefined],
  ["is above 70 % without the archiver's log too", { usedShare: 0.78, archiveLog: "600Mi" }, "15Gi"],
  ["reaches 70 % within a day", { usedShare: 0.5, node: filling("2Gi") }, "15Gi"],
  ["reaches 70 % in more than a day", { usedShare: 0.5, node: filling("1Gi") }, undefined],
  ["is larger than was requested", { ...FULL, capacity: "20Gi" }, "30Gi"],
  ["has a node that is down", { ...FULL, node: { isAlive: false } }, undefined],
  ["has a stale usage report", { ...FULL, node: { silentMs: 11_000 } }, undefined],
  ["has no usage report", { ...FULL, node: { load: null } }, undefined],
  ["belongs to a draining node", { ...FULL, node: { state: "draining" } }, undefined],
  ["runs out of space while it is drained", { usedShare: 0.9, node: { state: "draining" } }, "15Gi"],
  [
    "is still being expanded by its provider",
    { ...FULL, request: "15Gi", capacity: "10Gi", annotations: grown("15Gi", "10Gi", 9) },
    undefined,
  ],
  [
    "was expanded, but its node still reports the old size",
    { ...FULL, request: "11Gi", fileSystem: "10Gi", annotations: grown("11Gi", "10Gi", 1) },
    undefined,
  ],
  ["was enlarged by hand just now", { ...FULL, request: "20Gi", fileSystem: "10Gi" }, undefined],
  [
    "has filled up again since its last expansion",
    { ...FULL, request: "15Gi", fileSystem: "14Gi", annotations: grown("15Gi", "10Gi", 1) },
    "23Gi",
  ],
  ["has a malformed annotation", { ...FULL, annotations: { [LAST_GROWTH]: "{" } }, "15Gi"],
  ["is at maxSize", { ...FULL, request: "100Gi" }, undefined, "MaxSizeReached"],
  ["is above a lowered maxSize", { ...FULL, request: "200Gi" }, undefined, "MaxSizeReached"],
  ["had its last expansion refused", { ...FULL, annotations: REFUSED }, "15Gi", "ExpansionRefused"],
  ["lacks the cluster's id", { ...FULL, annotations: { "pika.io/cluster-id": "" } }, undefined, "ClaimNotManaged"],
  ["shares its file system with other data", { ...FULL, fileSystem: "1Ti" }, undefined, "SharedFileSystem"],
  [
    "has waited over ten minutes for an expansion",
    { ...FULL, request: "15Gi", capacity: "10Gi", annotations: grown("15Gi", "10Gi", 11) },
    undefined,
    "ExpansionDelayed",
  ],
  [
    "cannot be expanded by its provider",
    {
      ...FULL,
      request: "15Gi",
      capacity: "10Gi",
      status: { allocatedResourceStatuses: { storage: "ControllerResizeInfeasible" } },
    },
    undefined,
    "ExpansionDelayed",
  ],
])(
  "automatic growth expands a volume only when that is needed and possible: the volume %s",
  (_, volume, step, blocker) => {
    const observation = cluster([volume]);
    expect(sizes(observation)).toEqual(step ? [step] : []);
    expect(reportGrowth(observation).conditions.map(({ reason }) => reason)).toEqual(blocker ? [blocker] : []);
    expect(canGrow(observation, "demo-nodes-0")).toBe(blocker === undefined);
    expect(judgeClaims(observation, CLUSTER_ID, SPREAD).kind).toBe("Complete");
    const without = cluster([volume], {});
    expect([sizes(without), reportGrowth(without).conditions, canGrow(without, "demo-nodes-0")]).toEqual([
      [],
      [],
      false,
    ]);
  },
);

test("a volume does not grow until its node has applied the spec's disk watermark", () => {
  const observation = cluster([{ usedShare: 1 }]);
  const manager = observation.manager as ReturnType<typeof leads>;
  const status = { ...manager.status, behind: { config: ["demo-nodes-0"], credentials: [] } };
  expect(sizes(observation)).toEqual(["15Gi"]);
  expect(sizes({ ...observation, manager: { ...manager, status } })).toEqual([]);
  expect(sizes({ ...observation, manager: { ...manager, cluster: { ...manager.cluster, spec: null } } })).toEqual([]);
});

test("if a PVC cannot grow because it lacks the cluster's label or annotation, the condition gives the kubectl command to add it", () => {
  const observation = cluster([{ ...FULL, annotations: { "pika.io/cluster-id": "" } }]);
  const messageOf = (claims: readonly Claim[]) => reportGrowth({ ...observation, claims }).conditions[0]?.message;
  const annotate = `kubectl annotate pvc data-demo-nodes-0 pika.io/cluster-id=${CLUSTER_ID}`;
  expect(messageOf(observation.claims)).toContain(annotate);
  expect(messageOf(observation.claims)).not.toContain("kubectl label");
  // The operator does not see a claim without the cluster's label.
  expect(messageOf([])).toContain(annotate);
  expect(messageOf([])).toContain(
    "kubectl label pvc data-demo-nodes-0 pika.io/cluster=demo app.kubernetes.io/component=node",
  );
});

test("the message of a volume expansion gives the sizes, the usage and the fill rate", () => {
  expect(plan(cluster([{ usedShare: 0.5, node: filling("24Gi") }]))[0]?.growth?.message).toBe(
    "expanding the volume data-demo-nodes-0 from 10Gi to 15Gi (maxSize 100Gi): demo-nodes-0 has used 4.5 GiB of 9 GiB (50 %), and its disk fills by 1 GiB an hour, measured over 60 minutes",
  );
});

test("a new node's volume grows to the size of the largest volume, but an existing node's does not", () => {
  const large = { request: "34Gi", annotations: grown("34Gi", "23Gi", 60) };
  expect(sizes(cluster([large, {}]))).toEqual([]);
  expect(sizes(cluster([large, { ageMinutes: 1 }]))).toEqual(["34Gi"]);
  expect(sizes(cluster([large, { node: null }]))).toEqual(["34Gi"]);
  expect(sizes(cluster([large, { node: null }], { maxSize: "20Gi" }))).toEqual(["20Gi"]);
  expect(sizes(cluster([large, { node: null }], { size: "20Gi", maxSize: "1Ti" }))).toEqual(["34Gi"]);
  expect(sizes(cluster([large, { node: null }], {}))).toEqual([]);
  expect(sizes(cluster([{}, { node: null }, {}, large]))).toEqual([]);
});

test("refused volume expansions are retried one claim at a time, until the claims no longer need to grow", () => {
  const refused = cluster([0, 1, 2].map(() => ({ ...FULL, annotations: REFUSED })));
  const turns = [0, 5000, 10_000].flatMap((ms) => plan({ ...refused, nowMs: NOW_MS + ms }));
  expect(turns.map(({ claim }) => claim.metadata.name).sort()).toEqual(refused.claims.map((one) => one.metadata.name));
  const cleared = [{ body: { metadata: { annotations: { [GROWTH_REFUSED]: null } } } }];
  expect(plan(cluster([{ annotations: REFUSED }]))).toMatchObject(cleared);
  expect(plan(cluster([{ ...FULL, annotations: REFUSED }], {}))).toMatchObject(cleared);
  expect(sizes(cluster([{ usedShare: 0.61, annotations: REFUSED }]))).toEqual(["15Gi"]);
  expect(plan(cluster([{ usedShare: 0.59, annotations: REFUSED }]))).toMatchObject(cleared);
});

test("the volume growth condition does not flap near the threshold or while usage is unknown", () => {
  const first = reportGrowth(cluster([{ ...FULL, request: "100Gi" }]));
  const status = { clusterID: CLUSTER_ID, conditions: first.conditions, ...reportedPartOf(undefined, first) };
  const next = (volume: Volume, over: Partial<ClusterObservation> = {}) => {
    const observation = cluster([{ request: "100Gi", ...volume }]);
    return reportGrowth({ ...observation, live: { ...observation.live, status }, ...over }).conditions;
  };
  expect(first.conditions).toHaveLength(1);
  expect(next({ usedShare: 0.61 })).toEqual(first.conditions);
  expect(next({ node: { isAlive: false } })).toEqual(first.conditions);
  expect(next({}, { manager: { kind: "Unavailable", message: "" } })).toEqual(first.conditions);
  expect(next({ usedShare: 0.59 })).toEqual([]);
});

test("a maxSize below size is refused", () => {
  const faults = (storage: object) => clusterSpec.safeParse({ nodes: { storage } }).error?.issues ?? [];
  expect(faults({ maxSize: "9Gi" })).toMatchObject([{ path: ["nodes", "storage", "maxSize"] }]);
  expect(faults({ size: "1Gi", maxSize: "1024Mi" })).toEqual([]);
  expect(faults({ maxSize: "20GB" })).toHaveLength(1);
});

test("under random delays, a volume grows by at least half per step until maxSize, and no two expansions overlap", async () => {
  const actions = fc.array(fc.constantFrom("operator", "provider", "node"), { maxLength: 60, size: "max" });
  const start = fc.integer({ min: 100, max: 20_000 });
  await fc.assert(
    fc.property(start, fc.integer({ min: 101, max: 900 }), actions, (startMi, percent, chosen) => {
      const storage = { size: `${startMi}Mi`, maxSize: `${Math.ceil((startMi * percent) / 100)}Mi` };
      const { size, maxSize } = storage;
      const volume = { request: size, capacity: size, fileSystem: size, usedShare: 0.75, annotations: {} };
      const settle = Array.from({ length: 7 }, () => ["provider", "node", "operator"]).flat();
      for (const action of [...chosen, ...settle]) {
        if (action === "provider") volume.capacity = volume.request;
        else if (action === "node") volume.fileSystem = volume.capacity;
        else {
          for (const { body } of plan(cluster([volume], storage))) {
            const [from, to] = [toBytes(volume.request), toBytes(requestOf(body) ?? "")];
            expect(toBytes(volume.fileSystem)).toBe(from);
            expect(to).toBeLessThanOrEqual(toBytes(maxSize));
            expect(to).toBeGreaterThanOrEqual(Math.min(1.5 * from, toBytes(maxSize)));
            volume.request = requestOf(body) ?? "";
            volume.annotations = { [LAST_GROWTH]: (body as Claim).metadata.annotations?.[LAST_GROWTH] };
          }
        }
      }
      expect(toBytes(volume.request)).toBe(toBytes(maxSize));
    }),
    { numRuns: budget(50) },
  );
});

test("a volume that shares its file system with other data is reported as SharedFileSystem only once space runs short", () => {
  const reasonsAt = (usedShare: number) =>
    reportGrowth(cluster([{ fileSystem: "1Ti", data: "1Gi", usedShare }])).conditions.map(({ reason }) => reason);
  expect([reasonsAt(0.79), reasonsAt(0.9999)]).toEqual([[], ["SharedFileSystem"]]);
  expect(sizes(cluster([{ ...FULL, data: "1Gi" }]))).toEqual(["15Gi"]);
});

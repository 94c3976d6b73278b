/** `replicaOf` in the plan, the Deployment, the status and the events of a PikaTable. */

import { describe, expect, test } from "vitest";
import type { TableReply } from "../../../../node/meta/api/manager-api.ts";
import type { StandbyStatus } from "../../../../node/meta/api/standby-api.ts";
import { ensureReplicator } from "../../../../operator/controllers/standby/replicator-reconciler.ts";
import { eventsOfTable } from "../../../../operator/controllers/status/core/status-events.ts";
import { planTable } from "../../../../operator/controllers/table/core/plan-table.ts";
import type { TableObservation, TableStatus } from "../../../../operator/controllers/table/core/table-observation.ts";
import type { TableChildDeps } from "../../../../operator/controllers/table/table-children.ts";
import type { KubeObject } from "../../../../operator/kube/core/api-object.ts";
import { ObjectStore } from "../../../../operator/kube/object-store.ts";
import { CLUSTER_ID, hashPassword, NOW_MS, observe } from "../../../support/operator/cluster-observations.ts";
import { tableStatusOf } from "../../../support/operator/reconciles.ts";
import { seeTable, type TableScene } from "../../../support/operator/table-observations.ts";

const url = "s3://backups/east";
const FOLLOW = { replicaOf: { url } };
const PROMOTE = { replicaOf: { url, promote: {} } };
const FOLLOWING = { state: "Following", reachedMs: NOW_MS - 3000, lagSeconds: 3, reportedMs: NOW_MS } as const;
const PROMOTED = { state: "Promoted", reachedMs: NOW_MS - 3000, promotedMs: NOW_MS } as const;
const WAS_PROMOTED = { standby: { phase: "Promoted", promotedTime: "2026-01-01T00:00:00Z" } } as const;

interface Scene extends TableScene {
  readonly version?: string;
  readonly cluster?: object;
  readonly nowMs?: number;
}

function see(spec: object, scene: Scene = {}): TableObservation {
  const { version = "0.9.0", cluster, nowMs = NOW_MS } = scene;
  const { live } = observe({ nodes: {}, image: "pika:1", ...cluster });
  const status = { clusterID: CLUSTER_ID, epoch: 7, version };
  const access = "passwordSecretRef" in spec ? {} : { access: "Open" };
  return { ...seeTable({ ...access, ...spec }, scene), cluster: { ...live, status }, nowMs };
}

const plan = (spec: object, scene?: Scene) => planTable(see(spec, scene), hashPassword);

/** Returns the managers' reply for a standby once they have stored its spec and the source's 8 slots. */
function store(spec: object, standby?: StandbyStatus): TableReply {
  const { desired } = plan(spec);
  const slots = { total: 8, withLeader: 8, underReplicated: 0, lost: 0 };
  const rest = { name: "orders", replicas: 2, slots, keys: 0, bytes: 0, isReady: true, findings: [] };
  return { ...rest, ...desired, spec: { ...desired?.spec, slots: 8 }, standby } as unknown as TableReply;
}

/** Runs consecutive reconciles against a fake Kubernetes that has no Secrets and no volume claims. */
class Reconciles {
  status: TableStatus = {};
  deployment: KubeObject | undefined;
  isRunning = false;

  /** Returns the reasons of Ready, Replicating and Promoted, and the standby's events. */
  async next(spec: object, scene: Scene, over: Partial<TableObservation> = {}): Promise<string> {
    const before = this.status;
    const observation = { ...see(spec, { ...scene, status: before }), ...over };
    const planned = await ensureReplicator(observation, planTable(observation, hashPassword), this.#deps());
    this.status = tableStatusOf(observation, planned);
    const reasonOf = (type: string) => this.status.conditions?.find((one) => one.type === type)?.reason ?? "-";
    const events = eventsOfTable(before, this.status).filter(({ action }) => /^(Replicate|Promote)$/.test(action));
    const reasons = ["Ready", "Replicating", "Promoted"].map(reasonOf);
    return [...reasons, ...events.map(({ type, reason }) => `${type}:${reason}`)].join(" ");
  }

  #deps(): TableChildDeps {
    const labels = { "app.kubernetes.io/component": "replicator", "pika.io/table": "orders" };
    const pod = { metadata: { labels }, status: { containerStatuses: [{ state: { running: {} } }] } };
    const children = {
      apply: async (wanted: KubeObject) => {
        const ownerReferences = [{ apiVersion: "", kind: "", name: "", uid: "uid", controller: true }];
        this.deployment = { ...wanted, metadata: { ...wanted.metadata, ownerReferences } };
        return { kind: "Applied" };
      },
      remove: async () => {
        this.deployment = undefined;
      },
    };
    const caches = {
      limitRanges: { byIndex: () => [] },
      children: new Map([["deployments", Object.assign(new ObjectStore(), { get: () => this.deployment })]]),
      pods: { byIndex: () => (this.isRunning ? [pod] : []) },
      secrets: { read: async () => undefined },
    };
    const runtime = { isLeading: true, children, client: { get: async () => undefined } };
    return { runtime, caches } as unknown as TableChildDeps;
  }
}

describe("the plan", () => {
  test.each<[string, object, Scene, string]>([
    ["a cluster on version 0.6.0", FOLLOW, { version: "0.6.0" }, "VersionTooOld"],
    ["a table that is its own source", FOLLOW, { cluster: { backup: { url } } }, "InvalidSpec"],
    ["an existing table that is not a standby", FOLLOW, { known: store({}) }, "Immutable"],
    ["a promoted table whose spec makes it a standby again", FOLLOW, { known: store(PROMOTE, PROMOTED) }, "Immutable"],
    ["a standby that a PikaTable without replicaOf would adopt", {}, { known: store(FOLLOW, FOLLOWING) }, "Immutable"],
    ["a changed slot count after the promotion", { slots: 4 }, { known: store(PROMOTE, PROMOTED) }, "Immutable"],
  ])("reports a blocker and does not send the standby to the managers for %s", (_what, spec, scene, reason) => {
    expect(plan(spec, scene)).toMatchObject({ desired: undefined, blocker: { reason } });
  });

  test("sends a promotion request to the managers even if the table's password Secret is missing", () => {
    const spec = { ...PROMOTE, passwordSecretRef: { name: "lost", key: "password" } };
    expect(plan(spec, { known: store(FOLLOW, FOLLOWING) }).desired?.spec.replicaOf?.promote).toEqual({});
  });

  test("does not turn a promoted table back into a standby after the managers lose their metadata", () => {
    const created = plan(PROMOTE, { status: WAS_PROMOTED }).desired?.spec;
    const found = plan(PROMOTE, { status: WAS_PROMOTED, known: { ...store({}), owner: "" } }).desired?.spec;
    expect([created?.slots, created?.replicaOf, found?.slots, found?.replicaOf]).toEqual([64, undefined, 8, undefined]);
  });
});

test("a standby becomes Ready once it follows its source, and its replicator Deployment is removed after the promotion", async () => {
  const reconciles = new Reconciles();
  const step = async (spec: object, known?: TableReply) =>
    `${await reconciles.next(spec, known ? { known } : {})}${reconciles.deployment ? " pod" : ""}`;
  const problem = { reason: "StoreUnreachable", message: "no answer" };
  expect([
    await step(FOLLOW),
    await step(FOLLOW, store(FOLLOW, { state: "Waiting" })),
    await step(FOLLOW, store(FOLLOW, { state: "Filling" })),
    await step(FOLLOW, store(FOLLOW, FOLLOWING)),
    await step(FOLLOW, store(FOLLOW, { ...FOLLOWING, problem })),
    await step(PROMOTE, store(PROMOTE, { ...FOLLOWING, state: "Promoting" })),
    await step(PROMOTE, store(PROMOTE, { ...PROMOTED, shortfall: problem })),
    await step({}, store({}, { ...PROMOTED, shortfall: problem })),
  ]).toEqual([
    "Applying NotAccepted -",
    "WaitingForSource WaitingForSource - pod",
    "Filling Filling - pod",
    "Ready Following - Normal:Following pod",
    "Ready StoreUnreachable - Warning:StoreUnreachable pod",
    "Promoting Promoting Promoting pod",
    "Ready Promoted PromotedWithShortfall Warning:PromotedWithShortfall",
    "Ready - PromotedWithShortfall",
  ]);
});

test("the status updates the time up to which a standby has replicated every 20 seconds, and keeps it after a manager election", async () => {
  const reconciles = new Reconciles();
  const written = new Set<string>();
  for (let nowMs = NOW_MS; nowMs < NOW_MS + 60_000; nowMs += 1000) {
    await reconciles.next(FOLLOW, { known: store(FOLLOW, { ...FOLLOWING, reachedMs: nowMs }), nowMs });
    written.add(JSON.stringify(reconciles.status));
  }
  const { standby } = reconciles.status;
  await reconciles.next(FOLLOW, { known: store(FOLLOW, { state: "Following" }) });
  expect([written.size, reconciles.status.standby]).toEqual([3, standby]);
});

test("suspending the cluster deletes a standby's replicator Deployment", async () => {
  const reconciles = new Reconciles();
  await reconciles.next(FOLLOW, { known: store(FOLLOW, FOLLOWING) });
  const manager = { kind: "Unavailable", reason: "Suspended", message: "suspended" } as const;
  expect([await reconciles.next(FOLLOW, {}, { manager }), reconciles.deployment]).toEqual([
    "Suspended Suspended -",
    undefined,
  ]);
});

test.each([
  ["SecretNotFound", { url, credentialsSecretRef: { name: "lost" } }],
  ["WaitingForVolumes", { url: "file:///pika", volumeClaimName: "lost" }],
])(
  "without access to the source's archive, a replicator starts only to promote a standby that already has data: %s",
  async (reason, source) => {
    const reconciles = new Reconciles();
    const starts = async (replicaOf: object, standby: StandbyStatus): Promise<boolean> => {
      expect(await reconciles.next({ replicaOf }, { known: store({ replicaOf }, standby) })).toContain(reason);
      return reconciles.deployment !== undefined;
    };
    const promote = { ...source, promote: {} };
    expect(await starts(promote, { state: "Promoting" })).toBe(false);
    expect(await starts(source, FOLLOWING)).toBe(false);
    reconciles.isRunning = true;
    expect(await starts(promote, { state: "Promoting" })).toBe(false);
    reconciles.isRunning = false;
    expect(await starts(promote, { state: "Promoting" })).toBe(true);
    expect(JSON.stringify(reconciles.deployment)).not.toContain("lost");
  },
);

test("the replicator's Deployment is not updated with a memory limit that is too low", async () => {
  const reconciles = new Reconciles();
  const scene = { known: store(FOLLOW, FOLLOWING) };
  await reconciles.next(FOLLOW, scene);
  const before = reconciles.deployment;
  expect(JSON.stringify(before)).toContain('safe-to-evict-local-volumes":"tmp,scratch"');
  await reconciles.next({ replicaOf: { url, podTemplate: { resources: { limits: { memory: "32Mi" } } } } }, scene);
  expect(reconciles.deployment).toBe(before);
  expect(JSON.stringify(reconciles.status.conditions)).toContain("limits.memory is 32Mi");
});

test("a cluster whose version is too old keeps its replicator unchanged, and its standby can be promoted", async () => {
  const reconciles = new Reconciles();
  const known = store(FOLLOW, FOLLOWING);
  await reconciles.next(FOLLOW, { known });
  const before = reconciles.deployment;
  const scene = { known, version: "0.6.0" };
  await reconciles.next({ replicaOf: { url, podTemplate: { resources: { limits: { memory: "2Gi" } } } } }, scene);
  expect(before).toBeDefined();
  expect(reconciles.deployment).toBe(before);
  expect(plan(PROMOTE, scene).desired?.spec.replicaOf?.promote).toBeDefined();
  const shifted = plan({ replicaOf: { url, promote: { expiries: "Shift" } } }, scene);
  expect(shifted).toMatchObject({ desired: undefined, blocker: { reason: "VersionTooOld" } });
});

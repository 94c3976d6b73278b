/** Builds the observed state of a PikaCluster, for tests of the operator's plans and statuses. */

import { THIS_RELEASE } from "../../../node/base/transitions.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { NodeReply, StatusReply, TableReply } from "../../../node/meta/api/manager-api.ts";
import type { MoveSummary } from "../../../node/meta/api/moves-api.ts";
import type { ClusterId } from "../../../node/meta/ids.ts";
import { nodeOptions } from "../../../node/options/node-options.ts";
import { clusterSpec } from "../../../operator/api/v1alpha1/pika-cluster.ts";
import type {
  ClusterObservation,
  LeadingManager,
  ManagerView,
  Pod,
} from "../../../operator/controllers/core/cluster-observation.ts";
import type { OperatorSettings } from "../../../operator/controllers/core/settings.ts";
import type { TablesView } from "../../../operator/controllers/table/core/table-observation.ts";
import { type CertificateObservation, joinNames } from "../../../operator/controllers/tls/core/certificate-facts.ts";
import { CA_LIFE_MS, CERTIFICATE_LIFE_MS } from "../../../operator/controllers/tls/core/plan-certificates.ts";
import { diagnose } from "../../../operator/diagnosis/diagnose.ts";
import type { TableFacts } from "../../../operator/diagnosis/facts.ts";
import { certificateNames, certificateRoles } from "../../../operator/resources/certificates.ts";

export const CLUSTER_ID = "0123456789abcdef0123456789abcdef";
const CREATED = "2026-01-02T03:04:05Z";
export const NOW_MS = Date.parse("2026-01-02T03:05:00Z");

export const settings: OperatorSettings = {
  programVersion: THIS_RELEASE.version,
  image: `localhost/pika:${THIS_RELEASE.version}`,
  etcdImage: "localhost/etcd:test",
  clusterDomain: "cluster.local",
  nodeOptions,
};

/** Returns an observation of the PikaCluster `demo` in the namespace `team`. Its status already has a cluster id. */
export function observe(spec: object = {}, over: Partial<ClusterObservation> = {}): ClusterObservation {
  const parsed = clusterSpec.parse({ nodes: {}, ...spec });
  return {
    live: {
      metadata: { namespace: "team", name: "demo", uid: "uid-1", generation: 1, creationTimestamp: CREATED },
      spec,
      status: { clusterID: CLUSTER_ID, version: THIS_RELEASE.version, observedGeneration: 1 },
    },
    spec: parsed,
    sets: [],
    pods: [],
    claims: [],
    managerConfig: undefined,
    clusterSecret: base64("secret of the cluster"),
    adminSecret: base64("password of admin"),
    secretVersions: { cluster: "11", admin: "12" },
    secretIds: ["1".repeat(16)],
    certificates: certificates({ spec: parsed }),
    certificateSecrets: new Map(),
    userSecrets: new Map(),
    nowMs: NOW_MS,
    ...over,
    manager: withFindings(over.manager ?? { kind: "Unavailable", message: "no manager is ready" }),
  };
}

/**
 * Adds the findings that a leading manager would derive from its replies. Findings that are already there stay.
 * @param previous the findings of the last poll, which keep a finding from flapping near its threshold.
 */
export function withFindings<View extends ManagerView | TablesView>(
  view: View,
  previous: readonly Finding[] = [],
): View {
  if (view.kind === "Unavailable") return view;
  const { status, nodes, tables } = view;
  const holdersOf = ({ id, slots }: TableFacts) =>
    new Map(
      nodes.flatMap(({ name, isAlive, isReady, leads, load }): [string, number][] => {
        if (load?.tables?.some(([table]) => table === id)) return [[name, Math.min(leads, slots.total)]];
        return slots.underReplicated === 0 || (isAlive && isReady) ? [] : [[name, 0]];
      }),
    );
  const diagnosis = diagnose({ status, nodes, tables, backups: [], previous, reported: [], holdersOf });
  return {
    ...view,
    status: { ...status, findings: status.findings.length > 0 ? status.findings : diagnosis.ofCluster() },
    tables: tables.map((table) => ({
      ...table,
      findings: table.findings?.length ? table.findings : diagnosis.ofTable(table),
    })),
  };
}

const DAY_MS = 86_400_000;
const PLACE = { namespace: "team", name: "demo", clusterDomain: "cluster.local" };

/** Returns a CA `a1`, and a certificate from that CA for every role. All are ten days old. */
function certificates(cluster: Pick<ClusterObservation, "spec">): CertificateObservation {
  const sinceMs = NOW_MS - 10 * DAY_MS;
  const ca = { fingerprint: "a1", notBeforeMs: sinceMs, notAfterMs: sinceMs + CA_LIFE_MS };
  const life = { notBeforeMs: sinceMs, notAfterMs: sinceMs + CERTIFICATE_LIFE_MS };
  return {
    ca: {
      kind: "Known",
      version: "1",
      current: { ...ca, hasKey: true },
      next: undefined,
      previous: undefined,
      previousUntilMs: undefined,
    },
    roles: certificateRoles(cluster).map((role) => ({
      role,
      kind: "Known",
      version: "1",
      bundle: [ca],
      bundleSinceMs: sinceMs,
      certificate: {
        fingerprint: role,
        ...life,
        issuer: "a1",
        names: joinNames(certificateNames(PLACE, role)),
      },
    })),
  };
}

export function base64(text: string): string {
  return Buffer.from(text, "utf8").toString("base64");
}

/** Returns `count` ready pods of the component's StatefulSet, with ordinals from 0. */
export function readyPods(component: "node" | "manager" | "etcd", count: number): Pod[] {
  const set = { node: "demo-nodes", manager: "demo-manager", etcd: "demo-etcd" }[component];
  return Array.from({ length: count }, (_, i) => ({
    metadata: { name: `${set}-${i}`, labels: { "app.kubernetes.io/component": component, "pika.io/cluster": "demo" } },
    status: { conditions: [{ type: "Ready", status: "True", lastTransitionTime: CREATED }] },
  }));
}

/** Returns a healthy node as the leading manager reports it. */
export function memberReply(name: string, over: Partial<NodeReply> = {}): NodeReply {
  const held = { replicas: 0, leads: 0, drainedBy: null, lastPause: null, unreachablePeers: [] };
  return {
    id: `id of ${name}`,
    name,
    state: "active",
    zone: "",
    isAlive: true,
    isReady: true,
    ...held,
    ...over,
  } as NodeReply;
}

/** The table `orders` as a manager reports it. */
export function tableWith(slots: TableReply["slots"], over: Partial<TableReply> = {}): TableReply {
  const spec = {
    slots: slots.total,
    replicas: 2,
    consistency: "Asynchronous",
    clientRouting: "Forward",
    passwordHashes: [],
  };
  const isReady = slots.withLeader === slots.total && slots.underReplicated === 0;
  const table = {
    id: 1,
    name: "orders",
    owner: "o",
    generation: 1,
    spec,
    replicas: 2,
    keys: 0,
    bytes: 0,
    findings: [],
  };
  return { ...table, slots, isReady, ...over } as TableReply;
}

/**
 * Returns the state of a leading manager that has applied the spec.
 * The nodes are `members` if given. Otherwise there are `nodeCount` nodes, with `held` replicas each.
 */
export function leads(
  nodeCount: number,
  over: Partial<StatusReply> & { readonly held?: number; readonly members?: readonly NodeReply[] } = {},
): LeadingManager {
  const { held = 4, members, ...status } = over;
  const clusterId = CLUSTER_ID as ClusterId;
  const nodes = { desired: nodeCount, registered: nodeCount, alive: nodeCount, ready: nodeCount };
  const slots = status.slots ?? { total: 8, withLeader: 8, underReplicated: 0, lost: 0 };
  return {
    kind: "Leads",
    tables: slots.total === 0 ? [] : [tableWith(slots)],
    status: {
      clusterId,
      epoch: 7,
      featureLevel: THIS_RELEASE.featureLevel,
      leader: { id: "m", url: "http://demo-manager-1.demo-manager.team.svc.cluster.local:9230" },
      managers: [],
      nodes,
      tables: { total: 1, ready: 1 },
      slots,
      isReady: true,
      findings: [],
      ...status,
    } as StatusReply,
    cluster: {
      clusterId,
      epoch: 7,
      owner: "uid-1",
      generation: 1,
      spec: { nodes: nodeCount, adminPasswordHashes: ["hash of password of admin"] },
    } as ReturnType<typeof leads>["cluster"],
    nodes:
      members ??
      Array.from({ length: nodeCount }, (_, i) => memberReply(`demo-nodes-${i}`, { replicas: held, leads: held })),
  };
}

export const hashPassword = (password: string): string => `hash of ${password}`;

/** Returns a manager's summary of replica moves. Without `over`, the cluster is balanced and nothing moves. */
export function moveSummary(over?: Partial<MoveSummary>): MoveSummary {
  return { running: 0, pending: 0, bytes: 0, percent: 100, isBalanced: over === undefined, obstacles: [], ...over };
}

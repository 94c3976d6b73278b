/** Tests `spec.nodes.storage.engine` over consecutive reconciles: the pods' command-line flag, the rollout and the status. */

import { describe, expect, test } from "vitest";
import type { Finding } from "../../../../../node/meta/api/findings-api.ts";
import type { NodeLoad } from "../../../../../node/meta/api/manager-api.ts";
import type { EngineReport } from "../../../../../node/meta/reports/engine-report.ts";
import type {
  ClusterObservation,
  Pod,
  StatefulSet,
} from "../../../../../operator/controllers/core/cluster-observation.ts";
import { lastConvertedMs } from "../../../../../operator/controllers/status/core/engine-status.ts";
import { makeFinding } from "../../../../../operator/diagnosis/finding.ts";
import { ENGINE, INPUT_HASH } from "../../../../../operator/resources/child-names.ts";
import { inputHash } from "../../../../../operator/resources/pod-inputs.ts";
import { leads, memberReply, NOW_MS, readyPods } from "../../../../support/operator/cluster-observations.ts";
import { Reconciles } from "../../../../support/operator/reconciles.ts";

const LEVEL: EngineReport = { engine: "LevelDB" };
const ROCKS: EngineReport = { engine: "RocksDB" };
const NONE_READY = { kind: "Unavailable", message: "no manager is ready" } as const;
const HOUR_MS = 3_600_000;

function clusterWith(engine?: string, version = "0.7.0"): Reconciles {
  const cluster = new Reconciles({ version, nodes: { storage: { engine } } });
  cluster.status = { ...cluster.status, version };
  return cluster;
}

/** The findings of a manager of 0.7.0. Later managers have no rules for engines. */
function findEngineFindings(reports: readonly (EngineReport | null)[]): Finding[] {
  const blocked = reports.flatMap((report, i) => {
    const name = `demo-nodes-${i}`;
    const details = { title: "", text: `${name}: ${report?.blocker}`, remedy: "restart it", nodes: [name] };
    return report?.blocker ? makeFinding("EngineBlocked", details) : [];
  });
  const older = makeFinding("OlderEngine", { title: "", text: "some nodes use LevelDB" });
  return reports.includes(LEVEL) ? [...blocked, older] : blocked;
}

/** @param reports each node's engine report, or null for a node that has never reported to the manager. */
function managerOf(...reports: (EngineReport | null)[]): ClusterObservation["manager"] {
  const members = reports.map((storage, i) =>
    memberReply(`demo-nodes-${i}`, {
      isAlive: storage !== null,
      load: storage && ({ diskBytes: 1, tables: [], storage } as unknown as NodeLoad),
    }),
  );
  return leads(3, { featureLevel: 7, members, findings: findEngineFindings(reports) });
}

function nodeSetOf({ plan }: Reconciles): StatefulSet {
  const child = plan?.children.find(
    ({ resource, object }) => resource.kind === "StatefulSet" && object.metadata.name === "demo-nodes",
  );
  return child?.object as StatefulSet;
}

function flagOf(cluster: Reconciles): string | undefined {
  const args = nodeSetOf(cluster).spec?.template.spec?.containers[0]?.args ?? [];
  return args.includes("--engine") ? args[args.indexOf("--engine") + 1] : undefined;
}

function setWithout(): StatefulSet {
  const cluster = clusterWith();
  cluster.next({ manager: managerOf(LEVEL, LEVEL, LEVEL) });
  return nodeSetOf(cluster);
}

describe("the nodes' engine flag", () => {
  test("switches to RocksDB once a manager reports LevelDB, and does not revert in a manager outage", () => {
    const cluster = clusterWith("RocksDB");
    const before = setWithout();
    cluster.next({ sets: [before], manager: NONE_READY });
    expect(flagOf(cluster)).toBeUndefined();
    cluster.next({ sets: [before], manager: managerOf(LEVEL, LEVEL, LEVEL) });
    expect(flagOf(cluster)).toBe("rocksdb");
    const after = nodeSetOf(cluster);
    const hashOf = (set: StatefulSet): unknown => set.spec?.template.metadata?.annotations?.[INPUT_HASH];
    expect(hashOf(after)).not.toBe(hashOf(before));
    for (const manager of [NONE_READY, managerOf(ROCKS, null, null), managerOf(ROCKS, ROCKS, ROCKS)]) {
      cluster.next({ sets: [after], manager });
      expect(nodeSetOf(cluster).spec?.template).toEqual(after.spec?.template);
    }
    expect(cluster.states("EngineApplied")).toEqual(["True Applied"]);
    expect(cluster.status.nodes?.engines).toEqual({ rocksDB: 3, levelDB: 0 });
    cluster.spec = clusterWith().spec;
    cluster.next({ sets: [after], manager: managerOf(ROCKS, ROCKS, ROCKS) });
    expect(nodeSetOf(cluster).spec?.template).toEqual(before.spec?.template);
  });

  test("causes no pod restart in a new cluster whose spec selects RocksDB", () => {
    const cluster = clusterWith("RocksDB");
    const set = setWithout();
    for (const manager of [managerOf(), managerOf({}, {}), managerOf(ROCKS, {}, ROCKS)]) {
      cluster.next({ sets: [set], manager });
      expect(nodeSetOf(cluster).spec?.template).toEqual(set.spec?.template);
    }
    expect(cluster.states("EngineApplied")).toEqual(["True Applied"]);
  });

  test("changes from LevelDB to RocksDB, even if the databases are empty", () => {
    const cluster = clusterWith("LevelDB");
    cluster.next({ manager: managerOf() });
    expect(flagOf(cluster)).toBe("leveldb");
    const sets = [nodeSetOf(cluster)];
    cluster.spec = clusterWith("RocksDB").spec;
    cluster.next({ sets, manager: managerOf({}, {}, {}) });
    expect(flagOf(cluster)).toBe("rocksdb");
  });

  test("is dropped in a stopped upgrade to 0.8.0, whose nodes do not start with LevelDB", () => {
    const cluster = clusterWith("LevelDB");
    cluster.spec = { ...cluster.spec, suspend: true };
    cluster.next({ manager: managerOf(LEVEL, LEVEL, LEVEL) });
    expect(flagOf(cluster)).toBe("leveldb");
    const sets = [nodeSetOf(cluster)];
    cluster.spec = clusterWith("RocksDB", "0.8.0").spec;
    cluster.next({ sets, pods: [], manager: NONE_READY });
    cluster.next({ sets, pods: [], manager: NONE_READY });
    expect([cluster.status.version, flagOf(cluster)]).toEqual(["0.8.0", undefined]);
  });

  test("cannot be LevelDB on version 0.8.0", () => {
    const cluster = clusterWith("LevelDB", "0.8.0");
    cluster.next({ manager: managerOf(ROCKS) });
    expect(cluster.states("Stalled")).toEqual(["True NotSupported"]);
    expect(cluster.message("Stalled")).toMatch(/^spec\.nodes\.storage\.engine: .*only RocksDB: .*or remove it/);
  });
});

test("after a stopped upgrade, nodes that had LevelDB count as converting, and are not replaced meanwhile", () => {
  const cluster = clusterWith(undefined, "0.8.0");
  cluster.spec = { ...cluster.spec, failover: { replaceAfterSeconds: 600 } };
  cluster.status = { ...cluster.status, nodes: { engines: { rocksDB: 0, levelDB: 3 } } };
  const starting = readyPods("node", 3).map(
    (pod, i): Pod => (i === 0 ? pod : { ...pod, status: { phase: "Running" } }),
  );
  const pods = [...readyPods("etcd", 3), ...readyPods("manager", 3), ...starting];
  for (const hours of [0, 5])
    cluster.next({ pods, manager: managerOf(ROCKS, null, null), nowMs: NOW_MS + hours * HOUR_MS });
  expect(cluster.status.nodes?.converting).toEqual(["demo-nodes-1", "demo-nodes-2"]);
  expect(cluster.states("EngineApplied", "Stalled")).toEqual(["False ConvertingEngine", undefined]);
  expect(cluster.plan?.desired?.spec.failover?.replaceAfterSeconds).toBeUndefined();
  cluster.next({ manager: managerOf(ROCKS, ROCKS, ROCKS) });
  expect(cluster.plan?.desired?.spec.failover?.replaceAfterSeconds).toBe(600);
  cluster.next({ pods, manager: managerOf(ROCKS, null, null) });
  expect(cluster.status.nodes?.converting).toBeUndefined();
});

describe("a node that converts its storage engine", () => {
  /** demo-nodes-2 runs the new template and is not ready. The other nodes are outdated. */
  function converting(over: { readonly restartCount?: number; readonly unready?: readonly number[] } = {}) {
    const cluster = clusterWith("RocksDB");
    cluster.next({ manager: managerOf(LEVEL, LEVEL, LEVEL) });
    const blueprint = cluster.plan?.blueprint ?? expect.unreachable();
    const set = nodeSetOf(cluster);
    const sets = [{ ...set, metadata: { ...set.metadata, generation: 1 } }];
    const { restartCount = 0, unready = [2] } = over;
    const status = { phase: "Running", containerStatuses: [{ name: "node", restartCount }] } as NonNullable<
      Pod["status"]
    >;
    const pods = (["etcd", "manager", "node"] as const).flatMap((role) =>
      readyPods(role, 3).map((pod, i): Pod => {
        const isOld = role === "node" && i < 2;
        const annotations = isOld ? {} : { [INPUT_HASH]: inputHash(blueprint, role), [ENGINE]: "RocksDB" };
        const isDown = role === "node" && unready.includes(i);
        return { ...pod, metadata: { ...pod.metadata, annotations }, ...(isDown && { status }) };
      }),
    );
    const next = (hours: number, manager = managerOf(LEVEL, LEVEL, LEVEL)): string[] =>
      cluster.next({ sets, pods, manager, nowMs: NOW_MS + hours * HOUR_MS });
    return { cluster, next };
  }

  test("may take hours without stalling the cluster, because the progress deadline starts only after the conversion", () => {
    const { cluster, next } = converting();
    next(0);
    next(5);
    next(6, managerOf(LEVEL, LEVEL, null));
    expect(cluster.states("Reconciling", "Stalled")).toEqual(["True ConvertingEngine", undefined]);
    expect(cluster.message("EngineApplied")).toBe("0 of 3 nodes use RocksDB; demo-nodes-2 is converting its data");
    expect(cluster.plan?.update?.turn).toBeUndefined();
    const tableDeadlineStart = (): number => lastConvertedMs({ metadata: {}, spec: {}, status: cluster.status }, 1);
    expect(tableDeadlineStart()).toBe(1);
    const done = managerOf(LEVEL, LEVEL, ROCKS);
    next(7, done);
    next(7.01, done);
    expect(cluster.states("Reconciling")).toEqual(["True WaitingForNodes"]);
    expect(tableDeadlineStart()).toBe(NOW_MS + 7 * HOUR_MS);
    next(8, done);
    expect(cluster.states("Stalled")).toEqual(["True WaitingForNodes"]);
  });

  test("is remembered in `status.nodes.converting`, even while no manager answers", () => {
    const { cluster, next } = converting();
    next(0);
    expect(cluster.status.nodes?.converting).toEqual(["demo-nodes-2"]);
    const conditions = (cluster.status.conditions ?? []).map((condition) => ({ ...condition, message: "reworded" }));
    cluster.status = { ...cluster.status, conditions };
    next(1, NONE_READY);
    next(2, managerOf(LEVEL, LEVEL, null));
    expect(cluster.states("Reconciling")).toEqual(["True ConvertingEngine"]);
  });

  test("postpones the restart of other nodes, even if they are not ready", () => {
    const { cluster, next } = converting({ unready: [0, 1, 2] });
    next(1);
    expect(cluster.plan?.update?.turn).toBeUndefined();
  });

  test("stalls the cluster if it keeps crashing", () => {
    const { cluster, next } = converting({ restartCount: 3 });
    next(0);
    next(1);
    expect(cluster.states("Stalled")).toEqual(["True WaitingForNodes"]);
  });
});

test("each blocker of an engine conversion adds a line to EngineApplied and one Warning event", () => {
  const cluster = clusterWith("RocksDB");
  const full = { ...LEVEL, blocker: "The volume lacks 2 GB: enlarge it" };
  const warnings = (manager: ClusterObservation["manager"]): string[] =>
    cluster.next({ manager }).filter((event) => event.startsWith("Warning"));
  expect(warnings(managerOf(LEVEL, LEVEL, full))).toEqual(["Warning EngineBlocked"]);
  expect(cluster.states("EngineApplied")).toEqual(["False ConvertingEngine"]);
  expect(warnings(NONE_READY)).toEqual([]);
  expect(warnings(managerOf(ROCKS, full, full))).toEqual(["Warning EngineBlocked"]);
  expect(cluster.states("EngineApplied")).toEqual(["False EngineBlocked"]);
  expect(cluster.message("EngineApplied")).toMatch(
    /^1 of 3 .*\ndemo-nodes-1: .*enlarge it\. .*delete pod demo-nodes-1\ndemo-nodes-2/,
  );
});

test("EngineRecommended suggests RocksDB, unless the spec sets a storage engine", () => {
  const cluster = clusterWith();
  cluster.next({ manager: managerOf(ROCKS, ROCKS, ROCKS) });
  expect(cluster.states("EngineRecommended", "EngineApplied")).toEqual([undefined, undefined]);
  const ready = cluster.states("Ready");
  cluster.next({ manager: managerOf(LEVEL, LEVEL, ROCKS) });
  expect(cluster.states("Ready")).toEqual(ready);
  expect(cluster.message("EngineRecommended")).toMatch(/some nodes use LevelDB/);
  cluster.spec = clusterWith("LevelDB").spec;
  cluster.next({ manager: NONE_READY });
  expect(cluster.states("EngineRecommended")).toEqual([undefined]);
});

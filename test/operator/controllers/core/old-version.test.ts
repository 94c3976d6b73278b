/** Tests which upgrades the operator applies, and what it still does for a cluster whose version is too old. */

import { describe, expect, test } from "vitest";
import type {
  ClusterObservation,
  ClusterStatus,
  StatefulSet,
} from "../../../../operator/controllers/core/cluster-observation.ts";
import { base64, leads, NOW_MS } from "../../../support/operator/cluster-observations.ts";
import { Reconciles } from "../../../support/operator/reconciles.ts";

const YEAR_MS = 365 * 86_400_000;

function setsWith(replicas: number): StatefulSet[] {
  return ["etcd", "manager", "nodes"].map(
    (role) => ({ metadata: { name: `demo-${role}` }, spec: { replicas, template: {} } }) as StatefulSet,
  );
}

const STOPPED: Partial<ClusterObservation> = { sets: setsWith(0), pods: [] };

function running(featureLevel: number): Partial<ClusterObservation> {
  return { sets: setsWith(3), manager: leads(3, { featureLevel }) };
}

/** A cluster that has run `version` with an accepted spec. */
function clusterOf(version: string, status: Partial<ClusterStatus>, written: object = {}): Reconciles {
  const spec = { nodes: {}, version, ...written };
  const cluster = new Reconciles(spec);
  cluster.status = { ...cluster.status, version, epoch: 7, acceptedSpec: JSON.stringify(spec), ...status };
  return cluster;
}

function kindsOf({ plan }: Reconciles): string[] {
  return [...new Set(plan?.children.map(({ resource }) => resource.kind))].toSorted();
}

describe("a cluster of 0.5.0", () => {
  const open = (written?: object): Reconciles => clusterOf("0.5.0", { featureLevel: "5" }, written);

  test("gets no workload and no new spec, and its status names the steps of the upgrade", () => {
    const cluster = open({ nodes: { replicas: 5 } });
    cluster.next(running(5));
    expect(kindsOf(cluster)).toEqual(["PodDisruptionBudget", "Secret"]);
    expect(cluster.plan).toMatchObject({ blueprint: undefined, desired: undefined, update: undefined });
    expect(cluster.states("Ready", "Stalled")).toEqual(["False VersionTooOld", "True VersionTooOld"]);
    expect(cluster.message("Ready")).toMatch(/spec.suspend to true, set spec.version to 0.9.0/);
  });

  test("still gets a changed admin password and renewed certificates", () => {
    const cluster = open();
    cluster.next({ ...running(5), adminSecret: base64("another") });
    expect(cluster.plan?.desired?.spec).toEqual({ nodes: 3, adminPasswordHashes: ["hash of another"] });
    const fresh = cluster.plan?.certificates;
    cluster.next({ ...running(5), nowMs: NOW_MS + YEAR_MS });
    expect(cluster.plan?.certificates).toBeDefined();
    expect(cluster.plan?.certificates).not.toEqual(fresh);
  });

  test("gets a new version only once its pods are gone", () => {
    const cluster = open();
    cluster.spec = { version: "0.9.0", suspend: true };
    for (const seen of [running(5), { sets: setsWith(0) }, { sets: setsWith(3), pods: [] }]) {
      cluster.next(seen);
      expect([cluster.status.version, ...cluster.states("Ready")]).toEqual(["0.5.0", "False VersionTooOld"]);
      expect(kindsOf(cluster)).not.toContain("StatefulSet");
    }
    cluster.next(STOPPED);
    cluster.next(STOPPED);
    expect([cluster.status.version, ...cluster.states("Ready")]).toEqual(["0.9.0", "True Suspended"]);
    expect(kindsOf(cluster)).toContain("StatefulSet");
  });

  test("starts no pod of the new version until the status has that version, because a status write can be lost", () => {
    const cluster = open();
    cluster.spec = { version: "0.9.0" };
    cluster.next(STOPPED);
    expect([cluster.status.version, kindsOf(cluster)]).toEqual(["0.9.0", []]);
    cluster.next(STOPPED);
    expect(kindsOf(cluster)).toContain("StatefulSet");
  });

  test("cannot be resumed without a new version", () => {
    const cluster = open();
    cluster.next(STOPPED);
    expect(kindsOf(cluster)).not.toContain("StatefulSet");
    expect(cluster.message("Ready")).toContain("they have stopped, so set spec.version to 0.9.0");
  });

  test("keeps its version while the spec holds its level, and then lets the managers raise the stored hold", () => {
    const cluster = open({ featureLevel: "5" });
    cluster.spec = { version: "0.9.0", featureLevel: "5" };
    cluster.next(STOPPED);
    expect(cluster.status.version).toBe("0.5.0");
    expect(cluster.message("Ready")).toContain('cannot be held at level 5: set this field to "8", or remove it');
    cluster.spec = { version: "0.9.0" };
    cluster.next(STOPPED);
    cluster.next(STOPPED);
    const config = cluster.plan?.children.find(({ resource }) => resource.kind === "ConfigMap");
    expect(config?.object).toMatchObject({ data: { PIKA_RAISE_HELD_LEVEL: "true" } });
  });
});

describe("a cluster of 0.8.0 whose spec asks for 0.9.0", () => {
  function upgrade(status: Partial<ClusterStatus>, seen: Partial<ClusterObservation>): Reconciles {
    const cluster = clusterOf("0.8.0", status);
    cluster.spec = { version: "0.9.0" };
    cluster.next(seen);
    return cluster;
  }

  test("rolls from level 8", () => {
    expect(upgrade({ featureLevel: "8" }, running(8)).status.version).toBe("0.9.0");
  });

  test("is refused at level 7 while it runs, and upgraded once it has stopped", () => {
    const refused = upgrade({ featureLevel: "7" }, running(7));
    expect([refused.status.version, ...refused.states("Stalled")]).toEqual(["0.8.0", "True UnsupportedVersion"]);
    expect(refused.message("Stalled")).toContain("at feature level 7: wait for level 8");
    expect(upgrade({ featureLevel: "7" }, STOPPED).status.version).toBe("0.9.0");
  });
});

test("a cluster of 0.8.0 that is held at level 7 is still managed", () => {
  const cluster = clusterOf("0.8.0", { featureLevel: "7" }, { featureLevel: "7" });
  cluster.next(running(7));
  expect(kindsOf(cluster)).toContain("StatefulSet");
  expect(cluster.plan?.desired?.spec.featureLevel).toBe(7);
});

test("a cluster of 0.7.0 on LevelDB can be suspended, but gets a new version only without that engine", () => {
  const nodes = { storage: { engine: "LevelDB" } };
  const cluster = clusterOf("0.7.0", { featureLevel: "6" }, { featureLevel: "6", nodes });
  cluster.next(running(6));
  expect(cluster.plan?.tooOld).toEqual({ isSpecValid: true });
  cluster.spec = { version: "0.9.0", nodes };
  cluster.next(STOPPED);
  expect(cluster.status.version).toBe("0.7.0");
  expect(cluster.message("Ready")).toContain("nodes of 0.9.0 have only RocksDB");
});

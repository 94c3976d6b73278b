/** Tests that the upgrade of a cluster before 0.8.0 waits for the tables that have neither a password nor `access: Open`. */

import { expect, test } from "vitest";
import type { ClusterObservation, TableAccess } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { leads } from "../../../../support/operator/cluster-observations.ts";
import { Reconciles } from "../../../../support/operator/reconciles.ts";

const CREATED = { slots: { total: 1, withLeader: 1, underReplicated: 0, migrating: 0, summary: "1/1" } };
const WITH_PASSWORD = { passwordSecretRef: { name: "a", key: "k" } };
const SUSPENDED: Partial<ClusterObservation> = { sets: [], pods: [], manager: { kind: "Unavailable", message: "" } };

const table = (name: string, spec: TableAccess["spec"] = {}, status: object = {}): TableAccess => ({
  name,
  spec,
  status: { ...CREATED, ...status },
});
const running = (openTables: string[]) => ({ manager: leads(3, { featureLevel: 7 }), openTables });

function upgrading(spec: object = {}): Reconciles {
  const cluster = new Reconciles({ nodes: {}, version: "0.9.0", ...spec });
  cluster.status = { ...cluster.status, version: "0.7.0", featureLevel: "7", epoch: 7 };
  return cluster;
}

function waitsFor(cluster: Reconciles, seen: Partial<ClusterObservation>): string | undefined {
  cluster.next(seen);
  const names = /waits for the tables without a password \((.*?)\)/.exec(cluster.message("Ready") ?? "")?.[1];
  expect(cluster.status.version).toBe(names === undefined ? "0.9.0" : "0.7.0");
  return names;
}

test("a cluster waits until each table that was open when it stopped has a password or is declared open", () => {
  const cluster = upgrading({ version: "0.7.0" });
  cluster.next({ ...running(["a", "b", "orphan"]), tableAccess: [table("a"), table("b")] });
  cluster.spec = { version: "0.9.0", suspend: true };
  expect(waitsFor(cluster, { ...SUSPENDED, tableAccess: [table("a"), table("b")] })).toBe("a, b, orphan");
  const tableAccess = [table("a", { access: "Open" }), table("b", WITH_PASSWORD)];
  expect(waitsFor(cluster, { ...SUSPENDED, tableAccess })).toBe("orphan");
  cluster.next({ ...SUSPENDED, tableAccess: [...tableAccess, table("orphan", { access: "Open" })] });
  expect(cluster.status.version).toBe("0.9.0");
});

test("a cluster that an earlier operator suspended goes by its PikaTables", () => {
  const cluster = upgrading({ suspend: true });
  const closed = [
    table("named", WITH_PASSWORD),
    table("generated", {}, { generatedSecret: { inUse: true } }),
    table("kept", {}, { conditions: [{ type: "PasswordUnknown" }] }),
    table("new", {}, { slots: undefined }),
  ];
  expect(waitsFor(cluster, { ...SUSPENDED, tableAccess: [...closed, table("a")] })).toBe("a");
  cluster.next({ ...SUSPENDED, tableAccess: [...closed, table("a", WITH_PASSWORD)] });
  expect(cluster.status.version).toBe("0.9.0");
});

test("a cluster that keeps its version does not wait", () => {
  const cluster = upgrading({ version: "0.7.0" });
  cluster.next({ ...running(["a"]), tableAccess: [table("a")] });
  expect(cluster.states("Ready")).not.toEqual([expect.stringContaining("OpenTables")]);
  expect(cluster.status.openTables).toEqual(["a"]);
});

/**
 * A GitOps scenario that is run with both Helm and Flux: a series of commits, and the result that the tool must report for each.
 * Both tools judge readiness by the rules of kstatus.
 */

import { expect } from "vitest";
import { stringify } from "yaml";
import type { TableReply } from "../../../node/meta/api/manager-api.ts";
import { pikaCluster, pikaResource, pikaTable, SMALL } from "../ground/manifests.ts";
import type { Manifest, OperatorPlace } from "../ground/operator-ground.ts";

/** Applies the manifests, prunes all others and waits. Returns the tool's output, and rejects with it if the tool fails. */
export type Sync = (manifests: readonly Manifest[], timeoutSeconds: number) => Promise<string>;

/** The timeout for a sync that is expected to succeed. */
export const LONG_SECONDS = 150;
/** The timeout for a sync that is expected to time out, because its resources cannot become ready. */
const SHORT_SECONDS = 3;

export const CLUSTER: Manifest = pikaCluster("demo", SMALL);

export function table(name: string, spec: object = {}): Manifest {
  return pikaTable(name, { slots: 2, ...spec });
}

export function toYaml(manifests: readonly object[]): string {
  return manifests.map((manifest) => `---\n${stringify(manifest)}`).join("");
}

/** Returns the manager's tables by name. A table that was deleted and recreated has a new id. */
export async function readTables(place: OperatorPlace): Promise<Record<string, TableReply>> {
  const { data } = await place.api.get<{ data: { secret: string } }>(place.path("v1", "secrets", "demo-secret"));
  const client = place.kubelet.connect("demo", Buffer.from(data.secret, "base64").toString());
  const tables = await client.tables().finally(() => client.close());
  return Object.fromEntries(tables.map((known) => [known.name, known]));
}

/**
 * Syncs a cluster and its tables three times: without an operator, without a password Secret, and with both.
 * Only the third sync may succeed. Then renames the PikaTables, and returns the manifests of that last commit.
 */
export async function installAndRename(place: OperatorPlace, sync: Sync): Promise<Manifest[]> {
  const passwordSecretRef = { name: "password", key: "value" };
  const tables = (suffix: string, slots: number): Manifest[] => [
    table(`kept-${suffix}`, { tableName: "kept", passwordSecretRef }),
    table(`cache-${suffix}`, { tableName: "cache", deletionPolicy: "Delete", connectionSecret: "cache" }),
    table(`reshaped-${suffix}`, { tableName: "reshaped", deletionPolicy: "Delete", slots }),
  ];
  const first = [CLUSTER, ...tables("old", 2)];
  const backup = pikaResource("PikaBackup", "nightly", { clusterRef: { name: "demo" } });
  const unattended = sync([...first, backup], SHORT_SECONDS);
  for (const { kind, metadata } of [...first, backup])
    await expect(unattended).rejects.toThrow(`${kind}/${place.namespace}/${metadata.name}`);

  await place.operator();
  await place.ready("pikatables", "cache-old");
  await expect(sync(first, SHORT_SECONDS)).rejects.toThrow(`PikaTable/${place.namespace}/kept-old`);
  const secret = { apiVersion: "v1", kind: "Secret", metadata: { name: "password" }, data: { value: btoa("secret") } };
  await sync([secret, ...first], LONG_SECONDS);

  const before = await readTables(place);
  const renamed = [secret, CLUSTER, ...tables("new", 4)];
  await sync(renamed, LONG_SECONDS);
  const uidOf = async (name: string): Promise<string> => (await place.custom("pikatables", name)).metadata.uid;
  expect(await readTables(place)).toMatchObject({
    kept: { id: before.kept?.id, owner: await uidOf("kept-new") },
    cache: { id: before.cache?.id, owner: await uidOf("cache-new") },
    reshaped: { spec: { slots: 4 }, owner: await uidOf("reshaped-new") },
  });
  expect(await place.api.get(place.path("v1", "secrets", "cache"))).toMatchObject({
    metadata: { ownerReferences: [{ name: "cache-new" }] },
  });
  return renamed;
}

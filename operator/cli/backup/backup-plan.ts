/**
 * `spec.backup`, `spec.restore` and PikaBackups on this machine, with their Secrets resolved. Reads no files.
 * Refuses a missing Secret or key, and a restore or named backup that has no archive.
 */

import { createHash } from "node:crypto";
import { BACKUP_LEVEL, type BackupRequest, MAX_NAMED_BACKUPS } from "../../../node/meta/api/backup-api.ts";
import {
  type ArchiveLocation,
  archiveOfRestore,
  CREDENTIAL_KEYS,
  flagsOfRestore,
  NO_ARCHIVE_FAULT,
  OPTIONAL_CREDENTIAL_KEYS,
} from "../../api/v1alpha1/backup.ts";
import { findHeldBelow } from "../../api/v1alpha1/cluster/held-level.ts";
import type { Located, Manifest, ManifestProblem } from "../../api/v1alpha1/manifest.ts";
import type { PikaCluster } from "../../api/v1alpha1/pika-cluster.ts";
import { nameOfTable, type PikaTable } from "../../api/v1alpha1/pika-table.ts";
import { secretValue } from "../../api/v1alpha1/secret.ts";
import type { Variables } from "../local/supervisor.ts";

/** "" is not set. */
export interface LocalStore {
  readonly url: string;
  readonly endpoint: string;
  readonly region: string;
  /** PEM text. */
  readonly ca: string;
  /** The changes to the environment that make the S3 client use the Secret's credentials. None without a Secret. */
  readonly variables: Variables;
}

export interface LocalBackup {
  readonly store: LocalStore;
  readonly schedule: string | undefined;
  readonly retentionDays: number | undefined;
  readonly tables: string[] | undefined;
  readonly httpPort: number;
  readonly held: readonly BackupRequest[];
}

export interface LocalRestore {
  readonly store: LocalStore;
  /** Its name in the archive. */
  readonly table: string;
  readonly time: string | undefined;
  readonly expiries: string | undefined;
  readonly backup: string | undefined;
  readonly clusterId: string | undefined;
}

/** Between the managers' ports and the nodes'. */
export const ARCHIVER_PORT_OFFSET = 10;

type Report = (field: string, message: string) => void;

export function planBackup(
  cluster: Located<PikaCluster>,
  manifest: Manifest,
  portBase: number,
): { readonly backup: LocalBackup | undefined; readonly problems: readonly ManifestProblem[] } {
  const problems = findBackupProblems(cluster.object, manifest);
  const { backup } = cluster.object.spec;
  if (backup === undefined) return { backup, problems };
  const store = resolveStore(backup, manifest, (field, message) => {
    problems.push(cluster.problem(["spec", "backup", field], message));
  });
  const held = manifest.backups.map(({ object: { metadata, spec } }) => ({
    // A document has no uid, and the id must be the same after a restart.
    id: createHash("sha256")
      .update(JSON.stringify([metadata.name, spec.tables?.toSorted()]))
      .digest("hex")
      .slice(0, 32),
    name: metadata.name,
    ...(spec.tables && { tables: spec.tables }),
  }));
  const { schedule, retentionDays, tables } = backup;
  return {
    backup: { store, schedule, retentionDays, tables, httpPort: portBase + ARCHIVER_PORT_OFFSET, held },
    problems,
  };
}

function findBackupProblems({ metadata, spec }: PikaCluster, { backups }: Manifest): ManifestProblem[] {
  const names = new Set<string>();
  return backups.flatMap((located) => {
    const { name } = located.object.metadata;
    const refuseName = (message: string) => [located.problem(["metadata", "name"], message)];
    const refuseCluster = (message: string) => [located.problem(["spec", "clusterRef", "name"], message)];
    if (names.has(name)) return refuseName("is the name of another PikaBackup in these files");
    if (names.add(name).size > MAX_NAMED_BACKUPS)
      return refuseName(`a cluster has at most ${MAX_NAMED_BACKUPS} named backups`);
    if (located.object.spec.clusterRef.name !== metadata.name)
      return refuseCluster(`is not the PikaCluster in these files, which is ${metadata.name}`);
    return spec.backup ? [] : refuseCluster("names a cluster without spec.backup: add that, or remove this PikaBackup");
  });
}

export function planRestore(
  table: Located<PikaTable>,
  cluster: PikaCluster,
  manifest: Manifest,
): { readonly restore: LocalRestore | undefined; readonly problems: readonly ManifestProblem[] } {
  const { restore } = table.object.spec;
  if (restore === undefined) return { restore, problems: [] };
  const refuse = (path: readonly string[], message: string) => ({
    restore: undefined,
    problems: [table.problem(["spec", "restore", ...path], message)],
  });
  const held = findHeldBelow(BACKUP_LEVEL, cluster.spec.featureLevel);
  if (held !== undefined) return refuse([], `not supported: ${held}`);
  const archive = archiveOfRestore(restore, cluster.spec.backup);
  if (archive === undefined) return refuse(["url"], NO_ARCHIVE_FAULT);
  const problems: ManifestProblem[] = [];
  const store = resolveStore(archive, manifest, (field, message) => {
    // The faults of the cluster's archive are reported at the cluster.
    if (restore.url !== undefined) problems.push(table.problem(["spec", "restore", field], message));
  });
  const { backup, clusterID: clusterId } = restore;
  return {
    restore: {
      store,
      table: restore.table ?? nameOfTable(table.object),
      ...flagsOfRestore(restore),
      backup,
      clusterId,
    },
    problems,
  };
}

function resolveStore(location: ArchiveLocation, { secrets }: Manifest, report: Report): LocalStore {
  const { url, endpoint = "", region = "", credentialsSecretRef: credentials, caSecretRef: caRef } = location;
  const find = (name: string, key: string) => {
    const secret = secrets.findLast(({ object }) => object.metadata.name === name)?.object;
    return (secret && secretValue(secret, key)?.trim()) || undefined;
  };
  const need = (field: string, name: string, key: string) => {
    const value = find(name, key);
    if (value === undefined) report(field, `there is no Secret ${name} with a value for ${key} in these files`);
    return value ?? "";
  };
  const ca = caRef ? need("caSecretRef", caRef.name, caRef.key) : "";
  if (ca !== "" && !ca.includes("-----BEGIN CERTIFICATE-----"))
    report("caSecretRef", `the value of ${caRef?.key} in the Secret ${caRef?.name} is not a certificate in PEM`);
  if (credentials === undefined) return { url, endpoint, region, ca, variables: {} };
  const variables = Object.fromEntries([
    // The SDK prefers a profile to keys in the environment.
    ["AWS_PROFILE", undefined],
    ...CREDENTIAL_KEYS.map((key) => [key, need("credentialsSecretRef", credentials.name, key)]),
    ...OPTIONAL_CREDENTIAL_KEYS.map((key) => [key, find(credentials.name, key)]),
  ]);
  return { url, endpoint, region, ca, variables };
}

/** The fields of backups and restores that were set, and have no meaning for local processes. */
export function listIgnoredFields({ spec }: PikaCluster, { tables }: Manifest): string[] {
  const setIn = (path: string, fields: object | undefined) =>
    ["volumeClaimName", "podTemplate", "scratch"]
      .filter((field) => fields && field in fields)
      .map((field) => `${path}.${field}`);
  return [
    ...new Set([
      ...setIn("spec.backup", spec.backup),
      ...tables.flatMap(({ object }) => setIn("spec.restore", object.spec.restore)),
    ]),
  ];
}

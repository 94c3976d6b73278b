/**
 * Converts `spec.backup`, `spec.restore`, `spec.replicaOf` and PikaBackups into the settings of a local cluster.
 * It reads no files, because Secrets are looked up in the manifests.
 * It refuses:
 * - a reference to a missing Secret or Secret key,
 * - a restore or a named backup for which no archive is configured.
 */

import { z } from "zod";
import { sha256 } from "../../../node/base/auth/mac.ts";
import { isProxyVariable } from "../../../node/base/network/proxy-choice.ts";
import { type BackupRequest, MAX_NAMED_BACKUPS } from "../../../node/meta/api/backup-api.ts";
import type { ExpiryMode } from "../../../node/meta/tables/expiry-modes.ts";
import type { ArchiveLocation, StoreSettings } from "../../api/v1alpha1/archive-location.ts";
import {
  archiveOfRestore,
  CREDENTIAL_KEYS,
  encryptionFlagsOf,
  findProxyVariables,
  flagsOfRestore,
  NO_ARCHIVE_FAULT,
  OPTIONAL_CREDENTIAL_KEYS,
} from "../../api/v1alpha1/backup.ts";
import { secretKeyRef } from "../../api/v1alpha1/fields.ts";
import type { Located, Manifest, ManifestProblem } from "../../api/v1alpha1/manifest.ts";
import type { PikaCluster } from "../../api/v1alpha1/pika-cluster.ts";
import { nameOfTable, type PikaTable } from "../../api/v1alpha1/pika-table.ts";
import { secretValue } from "../../api/v1alpha1/secret.ts";
import { findSelfReference } from "../../api/v1alpha1/table/replica-of.ts";
import { type StandbyPlan, standbyPlanOf } from "../../api/v1alpha1/table/standby-spec.ts";
import type { Variables } from "../local/supervisor.ts";

/** The settings of an archive's store. An empty string means that the field is not set. */
export interface LocalStore extends StoreSettings {
  readonly endpoint: string;
  readonly region: string;
  /** The CA certificates as PEM text. */
  readonly ca: string;
  /** The environment variables to set or unset, so that the S3 client uses the credentials and the proxy from the manifests. */
  readonly variables: Variables;
}

export interface LocalBackup {
  readonly store: LocalStore;
  readonly encryptionFlags: Readonly<Record<string, string | undefined>>;
  readonly schedule: string | undefined;
  readonly retentionDays: number | undefined;
  readonly verifyPeriodHours: number | undefined;
  readonly tables: string[] | undefined;
  readonly httpPort: number;
  readonly held: readonly BackupRequest[];
}

export interface LocalRestore {
  readonly store: LocalStore;
  /** The source table's name in the archive. */
  readonly table: string;
  readonly time: string | undefined;
  readonly clock: "table" | "store" | undefined;
  readonly expiries: ExpiryMode | undefined;
  readonly backup: string | undefined;
  readonly clusterId: string | undefined;
  /** Whether `spec.restore.url` is set. If not, the restore reads the cluster's own archive. */
  readonly hasOwnUrl: boolean;
}

export interface LocalStandby {
  readonly store: LocalStore;
  /** The source table's name in the archive. Defaults to the standby's own name. */
  readonly table: string | undefined;
  readonly clusterID: string | undefined;
  readonly plan: StandbyPlan;
}

/** The offset of the archiver's port from the port base. It lies between the managers' ports and the nodes' ports. */
export const ARCHIVER_PORT_OFFSET = 10;

type Report = (field: string, message: string) => void;

export function planBackup(
  cluster: Located<PikaCluster>,
  manifest: Manifest,
  portBase: number,
): { readonly backup: LocalBackup | undefined; readonly problems: readonly ManifestProblem[] } {
  const problems = findBackupProblems(cluster.object, manifest);
  const { backup } = cluster.object.spec;
  const proxies = resolveProxies(cluster.object, manifest, (field, message) => {
    if (backup || manifest.tables.some(({ object }) => object.spec.restore ?? object.spec.replicaOf))
      problems.push(cluster.problem(["spec", backup ? "backup" : "nodes", "podTemplate", field], message));
  });
  if (backup === undefined) return { backup, problems };
  const store = resolveStore(backup, { ...manifest, proxies }, (field, message) => {
    problems.push(cluster.problem(["spec", "backup", field], message));
  });
  const held = manifest.backups.map(({ object: { metadata, spec } }) => ({
    // Without Kubernetes, a PikaBackup has no UID.
    // Use a hash of its name and tables instead, which stays the same when `pika up` restarts.
    id: sha256(JSON.stringify([metadata.name, spec.tables?.toSorted()])).slice(0, 32),
    name: metadata.name,
    ...(spec.tables && { tables: spec.tables }),
  }));
  const { schedule, retentionDays, verifyPeriodHours, tables } = backup;
  return {
    backup: {
      store,
      encryptionFlags: encryptionFlagsOf(backup),
      schedule,
      retentionDays,
      verifyPeriodHours,
      tables,
      httpPort: portBase + ARCHIVER_PORT_OFFSET,
      held,
    },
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
  const archive = archiveOfRestore(restore, cluster.spec.backup);
  if (archive === undefined) return refuse(["url"], NO_ARCHIVE_FAULT);
  const problems: ManifestProblem[] = [];
  // Ignore invalid proxy variables here, because `planBackup` already reports them for the PikaCluster.
  const proxies = resolveProxies(cluster, manifest, () => undefined);
  const store = resolveStore(archive, { ...manifest, proxies }, (field, message) => {
    // Report a problem only if the restore has its own `url`. Otherwise it uses the cluster's archive, and the same problem is
    // already reported for the PikaCluster.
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
      hasOwnUrl: restore.url !== undefined,
    },
    problems,
  };
}

export function planStandby(
  table: Located<PikaTable>,
  cluster: PikaCluster,
  manifest: Manifest,
): { readonly standby: LocalStandby | undefined; readonly problems: readonly ManifestProblem[] } {
  const { spec } = table.object;
  const { replicaOf } = spec;
  if (replicaOf === undefined) return { standby: undefined, problems: [] };
  const tableName = nameOfTable(table.object);
  const problems: ManifestProblem[] = [];
  const fault = findSelfReference(replicaOf, { tableName, backup: cluster.spec.backup });
  if (fault !== undefined) problems.push(table.problem(["spec", "replicaOf"], fault));
  const proxies = resolveProxies(cluster, manifest, () => undefined);
  const store = resolveStore(replicaOf, { ...manifest, proxies }, (field, message) => {
    problems.push(table.problem(["spec", "replicaOf", field], message));
  });
  const plan = standbyPlanOf(spec, tableName);
  return { standby: { store, table: replicaOf.table, clusterID: replicaOf.clusterID, plan }, problems };
}

type Secrets = Manifest["secrets"];

function findSecretValue(secrets: Secrets, name: string, key: string): string | undefined {
  const secret = secrets.findLast(({ object }) => object.metadata.name === name)?.object;
  return (secret && secretValue(secret, key)?.trim()) || undefined;
}

const variableSource = z.union([
  z.object({ valueFrom: z.object({ secretKeyRef: secretKeyRef.extend({ optional: z.boolean().optional() }) }) }),
  z.strictObject({ name: z.string(), value: z.string().default("") }),
]);

/**
 * Returns the pod template's proxy variables, such as HTTPS_PROXY, for the environment of a local process.
 * The lower-case form of each, such as https_proxy, is unset, so that a value from the user's shell cannot take precedence.
 */
function resolveProxies({ spec }: PikaCluster, { secrets }: Manifest, report: Report): Variables {
  const variables: Record<string, string | undefined> = {};
  for (const entry of findProxyVariables(spec)) {
    const source = variableSource.safeParse(entry).data;
    const ref = source && "valueFrom" in source ? source.valueFrom.secretKeyRef : undefined;
    const value = source && "value" in source ? source.value : ref && findSecretValue(secrets, ref.name, ref.key);
    if (value !== undefined) {
      variables[entry.name.toLowerCase()] = undefined;
      variables[entry.name.toUpperCase()] = value;
    } else if (!ref?.optional) {
      report("env", `${entry.name} needs a value, or a secretKeyRef to a Secret with that key in these files`);
    }
  }
  return variables;
}

function resolveStore(
  location: ArchiveLocation,
  { secrets, proxies }: { readonly secrets: Secrets; readonly proxies: Variables },
  report: Report,
): LocalStore {
  const {
    url,
    endpoint = "",
    region = "",
    addressingStyle,
    credentialsSecretRef: credentials,
    caSecretRef: caRef,
  } = location;
  const find = (name: string, key: string) => findSecretValue(secrets, name, key);
  const need = (field: string, name: string, key: string) => {
    const value = find(name, key);
    if (value === undefined) report(field, `there is no Secret ${name} with a value for ${key} in these files`);
    return value ?? "";
  };
  const ca = caRef ? need("caSecretRef", caRef.name, caRef.key) : "";
  if (ca !== "" && !ca.includes("-----BEGIN CERTIFICATE-----"))
    report("caSecretRef", `the value of ${caRef?.key} in the Secret ${caRef?.name} is not a certificate in PEM`);
  const store = { url, endpoint, region, addressingStyle, ca };
  if (credentials === undefined) return { ...store, variables: proxies };
  const variables = Object.fromEntries([
    // Unset AWS_PROFILE, because the AWS SDK would use that profile instead of the access keys below.
    ["AWS_PROFILE", undefined],
    ...CREDENTIAL_KEYS.map((key) => [key, need("credentialsSecretRef", credentials.name, key)]),
    ...OPTIONAL_CREDENTIAL_KEYS.map((key) => [key, find(credentials.name, key)]),
  ]);
  return { ...store, variables: { ...proxies, ...variables } };
}

/**
 * Returns `backup` without its pod template if the template sets only proxy variables.
 * Proxy variables do apply to a local cluster, so such a template must not be reported as an ignored field.
 */
function withoutProxy(backup: PikaCluster["spec"]["backup"]): object | undefined {
  if (backup?.podTemplate === undefined) return backup;
  const {
    podTemplate: { env = [], ...others },
    ...rest
  } = backup;
  return env.length > 0 && env.every(({ name }) => isProxyVariable(name)) && Object.keys(others).length === 0
    ? rest
    : backup;
}

/** Lists the backup, restore and standby fields that the manifests set but a local cluster ignores. */
export function listIgnoredFields({ spec }: PikaCluster, { tables }: Manifest): string[] {
  const setIn = (path: string, fields: object | undefined) =>
    ["volumeClaimName", "podTemplate", "scratch"]
      .filter((field) => fields && field in fields)
      .map((field) => `${path}.${field}`);
  return [
    ...new Set([
      ...setIn("spec.backup", withoutProxy(spec.backup)),
      ...tables.flatMap(({ object }) => setIn("spec.restore", object.spec.restore)),
      ...tables.flatMap(({ object }) => setIn("spec.replicaOf", object.spec.replicaOf)),
    ]),
  ];
}

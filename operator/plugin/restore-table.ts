/**
 * `kubectl pika restore`: runs `pika restore` in a Job like that of `spec.restore`.
 * The pod mounts the password and the archive's credentials, so neither passes through this machine.
 * It has its own memory and scratch space, so a large restore cannot harm the archiver.
 */

import { codeOf, OperatingError } from "../../node/base/errors.ts";
import { formatTime } from "../../node/base/text/format-time.ts";
import { resolveTime } from "../../node/base/text/typed-time.ts";
import { archiveOfRestore, findProxyVariables, type RestoreSpec } from "../api/v1alpha1/backup.ts";
import { specInForce } from "../api/v1alpha1/cluster/stored-spec.ts";
import type { SharedRestoreFlags } from "../cli/backup/restore-verb.ts";
import type { Stdio } from "../cli/cluster-finder.ts";
import type { ChosenLogin } from "../cli/prompt/table-login.ts";
import type { StepDeps } from "../cli/steps/at-epoch.ts";
import { parseTimeOption } from "../cli/time-option.ts";
import { secretNames } from "../resources/child-names.ts";
import { itemsOf, type LimitRange } from "../resources/limit-ranges.ts";
import { type PodPlace, USER } from "../resources/pods.ts";
import { chooseTargetTls, manualRestoreJob, type TargetTls } from "../resources/restore-job.ts";
import { LEASE_SECONDS, runAttendedJob } from "./attended-job.ts";
import type { ClusterLink } from "./cluster-link.ts";
import { type MemberObject, rankPods, roleOf, tableNameOf } from "./cluster-objects.ts";
import type { KubernetesCluster } from "./kubernetes-cluster.ts";

export interface RestoreFlags extends SharedRestoreFlags {
  /** The table's name in the archive. */
  readonly table?: string;
  readonly clusterId?: string;
  readonly user?: string;
  readonly certSecret?: string;
  /** In bytes, as is `memory`. */
  readonly scratchSize?: number;
  readonly memory?: number;
}

export interface RestoreDeps extends StepDeps {
  readonly stdio: Stdio;
  readonly random: () => number;
}

interface RestoreOptions {
  /** The table to restore into. */
  readonly table: string;
  readonly flags: RestoreFlags;
  /** The wall time to which a relative `--time` refers. */
  readonly startedMs: number;
}

type Cluster = Pick<KubernetesCluster, "link" | "chooseLogin">;
type TableObject = MemberObject & {
  readonly spec: { readonly restore?: RestoreSpec };
  readonly status?: { readonly restore?: { readonly completionTime?: string } };
};

const ADMIN = "admin";
/** A Job's name becomes a label value, which has at most 63 characters. */
const MAX_NAME_PREFIX = 40;
const REMEDIES = { OOMKilled: "pass a larger --memory", Evicted: "if it ran out of storage, pass --scratch-size" };

/**
 * Runs the restore, and returns its exit code.
 * @throws OperatingError if the restore is refused before anything is created, or an error of `runAttendedJob`.
 */
export async function restoreTable(cluster: Cluster, options: RestoreOptions, deps: RestoreDeps): Promise<number> {
  const { link } = cluster;
  const { table, flags } = options;
  link.refuseOldCluster();
  const { user, ref } = await chooseLogin(cluster, table, flags.user);
  const objects: readonly TableObject[] = await link.listMembers("pikatables");
  const object = objects.find((one) => tableNameOf(one) === table);
  if (object === undefined) throw new OperatingError("NoSuchTable", `table ${table} has just been deleted`);
  const place = await readPlace(link);
  const restore = planRestore(object, options);
  const location = archiveOfRestore(restore, place.spec.backup);
  if (location === undefined) {
    const remedy = "to restore from another archive, create a PikaTable with spec.restore.url";
    throw new OperatingError("NotSupported", `${link.name} has no spec.backup; ${remedy}`);
  }
  const blueprint = {
    objectName: object.metadata.name,
    tableName: table,
    clusterId: link.object.status?.clusterID,
    restore,
    location,
    credentialsHash: "",
    proxyVariables: place.spec.backup ? [] : findProxyVariables(place.spec),
    password: ref,
    tls: await readTls(link, restore),
  };
  const suffix = Math.floor(deps.random() * 36 ** 6).toString(36);
  const name = `${table.slice(0, MAX_NAME_PREFIX)}-restore-${suffix}`;
  const args = [...listArguments(flags), ...(user === ADMIN ? [`--target-table=${table}`] : [])];
  const run = { name, login: user, args, deadlineSeconds: LEASE_SECONDS };
  const { metadata, spec } = manualRestoreJob(place, blueprint, run);
  // The owner reference ends the restore if the table is deleted meanwhile.
  const owner = {
    apiVersion: "pika.io/v1alpha1",
    kind: "PikaTable",
    name: object.metadata.name,
    uid: object.metadata.uid,
  };
  const manifest = { apiVersion: "batch/v1", kind: "Job", metadata: { ...metadata, ownerReferences: [owner] }, spec };
  deps.output.line(`running Job ${name} in namespace ${link.namespace}`);
  if (flags.time !== undefined && "agoMs" in parseTimeOption(flags.time))
    deps.output.line(`by this machine's clock, the time is ${restore.time}; pass that if you run the command again`);
  return await runAttendedJob(link.kubectl, { name, manifest, container: "restore", remedies: REMEDIES }, deps);
}

/** If no Secret has the table's password, the restore logs in as the administrator. */
async function chooseLogin(cluster: Cluster, table: string, user: string | undefined): Promise<ChosenLogin> {
  return await cluster.chooseLogin({ side: "target", table, user }).catch((error: unknown) => {
    if (codeOf(error) !== "SecretNotFound") throw error;
    return cluster.chooseLogin({ side: "target", table, isAdmin: true });
  });
}

/** Returns the settings with which the operator builds the cluster's pods. */
async function readPlace(link: ClusterLink): Promise<PodPlace> {
  const spec = specInForce(link.object);
  if (spec?.suspend) throw new OperatingError("NotSupported", `${link.name} is suspended: unset spec.suspend first`);
  const pods = await link.listPods();
  const nodes = pods.filter((pod) => roleOf(pod) === "node");
  const image = spec?.image || link.object.status?.images?.pika;
  if (!spec || !image || rankPods(nodes).length === 0)
    throw new OperatingError("NoPod", `no node of ${link.name} is running: \`pika status\` says why`);
  // Only the operator knows its setting `omitUserIds`, but its pods show it: on such a platform, none of their ids is ours.
  const model = pods.find((pod) => roleOf(pod) === "archiver") ?? nodes[0];
  const { runAsUser, runAsGroup, fsGroup } = model?.spec.securityContext ?? {};
  const omitsUserIds = ![runAsUser, runAsGroup, fsGroup].includes(USER);
  const ranges = await link.kubectl.list<LimitRange>(["limitranges"]).catch((error: unknown) => {
    if (codeOf(error) !== "Forbidden") throw error;
    return [];
  });
  const limits = itemsOf(ranges);
  return { namespace: link.namespace, name: link.name, spec, image, clusterDomain: "", omitsUserIds, limits };
}

/**
 * Expresses the flags as a `spec.restore`. While the table's own `spec.restore` is unfinished, it supplies the defaults, so that
 * the command can repeat or end that restore.
 * A relative time is resolved here, because the pod may start minutes later, and would then restore a later moment.
 */
function planRestore({ spec, status }: TableObject, { flags, startedMs }: RestoreOptions): RestoreSpec {
  const own: RestoreSpec = (status?.restore?.completionTime === undefined ? spec.restore : undefined) ?? {};
  const time = flags.time === undefined ? undefined : formatTime(resolveTime(parseTimeOption(flags.time), startedMs));
  const clock = flags.clock && ({ table: "Table", store: "Store" } as const)[flags.clock];
  const memory = { memory: String(flags.memory) };
  return {
    ...own,
    ...((time ?? flags.backup) !== undefined && { time, clock, backup: flags.backup }),
    ...(flags.table !== undefined && { table: flags.table }),
    ...(flags.clusterId !== undefined && { clusterID: flags.clusterId }),
    ...(flags.expiries === "shift" && { expiries: "Shift" }),
    ...(flags.expiries === "drop" && { expiries: "Drop" }),
    ...(flags.certSecret !== undefined && { clientCertificateSecretRef: { name: flags.certSecret } }),
    ...(flags.scratchSize !== undefined && { scratch: { ...own.scratch, size: String(flags.scratchSize) } }),
    ...(flags.memory !== undefined && {
      podTemplate: { ...own.podTemplate, resources: { requests: memory, limits: memory } },
    }),
  };
}

/** The flags for which `spec.restore` has no field. */
function listArguments(flags: RestoreFlags): string[] {
  const switches = { "--replace": flags.replace, "--accept-missing": flags.acceptMissing, "--dry-run": flags.dryRun };
  return [
    ...(flags.match ?? []).map((pattern) => `--match=${pattern}`),
    ...(flags.database === undefined ? [] : [`--database=${flags.database}`]),
    ...Object.entries(switches).flatMap(([flag, isSet]) => (isSet ? [flag] : [])),
    `--patience=${flags.patience}`,
  ];
}

async function readTls(link: ClusterLink, restore: RestoreSpec): Promise<TargetTls | undefined> {
  const served = link.object.status?.tls?.clients ?? {};
  if ((served.mode ?? "Disabled") === "Disabled") return undefined;
  if (served.requiresCertificate && restore.clientCertificateSecretRef === undefined) {
    const remedy = `pass --cert-secret with the name of a Secret in namespace ${link.namespace} that has tls.crt and tls.key`;
    throw new OperatingError("MissingOption", `this cluster requires a client certificate: ${remedy}`);
  }
  return chooseTargetTls(served, await link.readOwnSecret(secretNames.clients(link.name)));
}

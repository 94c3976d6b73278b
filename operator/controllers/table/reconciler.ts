/**
 * Brings a PikaTable closer to its spec. Tables and clusters may come in any order. A finalizer is held only where the
 * data are to be deleted with it, and let go at once where the cluster is gone or going.
 */

import { sha256 } from "../../../node/base/auth/mac.ts";
import type { Clock } from "../../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import type { PutTableRequest } from "../../../node/meta/api/manager-api.ts";
import { specInForce } from "../../api/v1alpha1/cluster/stored-spec.ts";
import { tableSpec } from "../../api/v1alpha1/pika-table.ts";
import { type KubeObject, keyOf, namespaceOf, objectKey } from "../../kube/core/api-object.ts";
import type { ObjectStore } from "../../kube/object-store.ts";
import { PIKA_TABLES } from "../../resources/kinds.ts";
import { isNewer } from "../../resources/version-order.ts";
import type { ReconcileResult, Reconciler } from "../../runtime/controller.ts";
import type { OperatorRuntime } from "../../runtime/operator-runtime.ts";
import { ensureRestore } from "../backup/restore-reconciler.ts";
import { BY_CLUSTER, type Caches } from "../caches.ts";
import type { ClusterObserver } from "../cluster/observer.ts";
import type { LiveCluster } from "../core/cluster-observation.ts";
import {
  deadlineLeftMs,
  isBriefOutage,
  type ProgressInput,
  progressConditions,
  SUSPENDED,
} from "../core/conditions.ts";
import type { StatusReport } from "../core/health/notices.ts";
import { failOnSchema } from "../core/spec-fault.ts";
import { type Blocker, POLL_MS, retry } from "../core/task.ts";
import { findForbiddenClusters, forbiddenOf } from "../forbidden.ts";
import type { Caller, ManagerPoller } from "../manager-poller.ts";
import type { ManagerPort } from "../manager-port.ts";
import { ensureReplicator } from "../standby/replicator-reconciler.ts";
import { eventsOfSpec, eventsOfTable } from "../status/core/status-events.ts";
import { ensureBindings } from "./binding-reconciler.ts";
import {
  acceptedLevelOf,
  judgeRefusal,
  planCredentials,
  planTable,
  TABLE_FINALIZER,
  type TablePlan,
  waitForManager,
} from "./core/plan-table.ts";
import {
  clusterNameOf,
  type LiveTable,
  type TableObservation,
  type TableSpec,
  type TableStatus,
  type TablesView,
  tableNameOf,
} from "./core/table-observation.ts";
import { reportTable, tableDeadlineMs, tableProgressOf } from "./core/table-status.ts";
import { readPasswordSecrets } from "./password-secrets.ts";

export interface TableReconcilerDeps {
  readonly runtime: OperatorRuntime;
  readonly caches: Caches;
  readonly observer: ClusterObserver;
  readonly poller: ManagerPoller;
  readonly clock: Clock;
  readonly clusterDomain: string;
  readonly programVersion: string;
  readonly omitsUserIds?: boolean | undefined;
}

export class TableReconciler implements Reconciler {
  readonly #deps: TableReconcilerDeps;

  constructor(deps: TableReconcilerDeps) {
    this.#deps = deps;
  }

  async reconcile(key: string, signal: AbortSignal): Promise<ReconcileResult> {
    const found = this.#deps.caches.of(namespaceOf(key)).tables.byKey(key);
    if (!found) return {};
    try {
      const live = await this.#letGo(found, signal);
      const isEnding = live.metadata.deletionTimestamp !== undefined;
      if (isEnding && !isHeld(live)) return {};
      const parsed = tableSpec.safeParse(live.spec);
      if (!parsed.success) {
        const idleDelayMs = isEnding ? undefined : await this.#keepCredentials(live, signal);
        const refusal = await this.#refuse(live, failOnSchema(parsed.error), signal);
        return idleDelayMs === undefined
          ? refusal
          : { requeueAfterMs: Math.min(idleDelayMs, refusal.requeueAfterMs ?? idleDelayMs) };
      }
      const behindMs = this.#deps.poller.behindMs(callerOf(live, parsed.data));
      // It was sent something, and what is known of the managers is older.
      if (behindMs > 0) return { requeueAfterMs: behindMs };
      if (isEnding) return await this.#end(live, parsed.data, signal);
      return await this.#bringCloser(live, parsed.data, signal);
    } catch (error) {
      const forbidden = forbiddenOf(error);
      if (!forbidden) throw error;
      return this.#refuse(found, forbidden, signal);
    }
  }

  async #bringCloser(live: LiveTable, spec: TableSpec, signal: AbortSignal): Promise<ReconcileResult> {
    const forbidden = findForbiddenClusters(this.#deps.caches.of(live.metadata.namespace ?? ""));
    if (forbidden) return this.#refuse(live, forbidden, signal);
    const observation = await this.#observe(live, spec, signal);
    const call = { runtime: this.#deps.runtime, caches: this.#deps.caches.of(live.metadata.namespace ?? ""), signal };
    const bound = await ensureBindings(observation, planTable(observation, sha256), call);
    const deps = { ...call, omitsUserIds: this.#deps.omitsUserIds };
    const plan = await ensureReplicator(observation, await ensureRestore(observation, bound, deps), deps);
    await this.#holdFinalizer(observation, plan, signal);
    const { blocker, tooSoonMs } = await this.#writeStatusAndSend(observation, plan, signal);
    await this.#reportHeldQuota(observation, plan, signal);
    const due = [tooSoonMs, deadlineLeftMs(tableProgressOf(observation, { ...plan, blocker }))];
    const idleDelayMs = this.#deps.poller.idleDelayMs(callerOf(live, spec).cluster);
    const againMs = blocker?.kind === "Retry" ? blocker.afterMs : idleDelayMs;
    return { requeueAfterMs: Math.min(againMs, ...due.filter((afterMs) => afterMs !== undefined)) };
  }

  /** Lets `kubectl pika status` and the console show the wait. A failure is ignored, since each reconcile repeats the report. */
  async #reportHeldQuota(observation: TableObservation, plan: TablePlan, signal: AbortSignal): Promise<void> {
    const report = plan.users?.heldQuota?.report;
    if (report === undefined || plan.desired !== undefined || !this.#deps.runtime.isLeading) return;
    await this.#callManager((port) => port.putTable(tableNameOf(observation.live), report), observation, signal);
  }

  /**
   * Applies the users and the password of a spec that is not understood otherwise. Returns when to look again.
   * Newer managers are left alone, because they may store fields that this operator's request would erase.
   */
  async #keepCredentials(live: LiveTable, signal: AbortSignal): Promise<number | undefined> {
    const { runtime, poller, programVersion } = this.#deps;
    const fields = Object.entries(live.spec ?? {}).filter(([field]) => CREDENTIAL_FIELDS.includes(field));
    const spec = tableSpec.safeParse(Object.fromEntries(fields)).data;
    if (!spec) return undefined;
    const observation = await this.#observe(live, spec, signal);
    const version = observation.cluster?.status?.version;
    if (runtime.isLeading && version !== undefined && !isNewer(version, programVersion)) {
      const plan = planCredentials(observation, sha256);
      const caches = this.#deps.caches.of(live.metadata.namespace ?? "");
      await ensureBindings(observation, plan, { runtime, caches, signal });
      await this.#send(observation, plan, signal);
    }
    return poller.idleDelayMs(callerOf(live, spec).cluster);
  }

  /** Tries the plan's requests until the managers accept one. Returns why they refuse the first. */
  async #send(
    observation: TableObservation,
    { known, desired, fallbacks = [] }: TablePlan,
    signal: AbortSignal,
  ): Promise<Blocker | undefined> {
    const { live } = observation;
    const put = async (request: PutTableRequest): Promise<Blocker | undefined> => {
      const refusal = await this.#callManager((port) => port.putTable(tableNameOf(live), request), observation, signal);
      if (refusal || !known) return refusal;
      for (const event of eventsOfSpec(known.spec, request.spec))
        this.#deps.runtime.events.record({ resource: PIKA_TABLES, object: live, ...event });
      return undefined;
    };
    const refusal = desired && (await put(desired));
    for (const fallback of refusal ? fallbacks : []) {
      if ((await put(fallback)) === undefined) break;
    }
    return refusal;
  }

  /** Writes the status; only then the manager is notified: whoever comes after a crash finds that this was begun. */
  async #writeStatusAndSend(
    observation: TableObservation,
    plan: TablePlan,
    signal: AbortSignal,
  ): Promise<{ readonly blocker: Blocker | undefined; readonly tooSoonMs: number | undefined }> {
    const { live, manager } = observation;
    const { blocker, desired } = plan;
    const say = (what: Blocker | undefined) =>
      this.#write(live, reportTable(observation, { ...plan, blocker: what }), signal);
    if (!desired || !saysUnfinished(live)) {
      const isHeldBack = isBriefOutage(tableProgressOf(observation, plan), manager);
      const tooSoonMs = isHeldBack ? POLL_MS : await say(blocker);
      if (!desired || tooSoonMs !== undefined) return { blocker, tooSoonMs };
    }
    if (!this.#deps.runtime.isLeading) return { blocker, tooSoonMs: undefined };
    const left = (await this.#send(observation, plan, signal)) ?? blocker;
    return { blocker: left, tooSoonMs: await say(left) };
  }

  /** What the manager refuses; undefined if it accepts everything. */
  async #callManager(
    call: (port: ManagerPort) => Promise<unknown>,
    { live, spec, cluster }: Pick<TableObservation, "live" | "spec" | "cluster">,
    signal: AbortSignal,
  ): Promise<Blocker | undefined> {
    const connected = cluster && (await this.#connect(cluster, signal));
    if (!connected) return retry("ManagerUnavailable", "the operator's credentials for the managers do not exist yet");
    try {
      await call(this.#deps.poller.trackWrites(connected, callerOf(live, spec)));
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error;
      return judgeRefusal(error, live.status?.conditions);
    }
    return undefined;
  }

  async #observe(live: LiveTable, spec: TableSpec, signal: AbortSignal): Promise<TableObservation> {
    const { caches, clock, clusterDomain } = this.#deps;
    const { namespace = "" } = live.metadata;
    const all = caches.of(namespace);
    const clusterKey = objectKey(namespace, spec.clusterRef.name);
    const cluster = all.clusters.byKey(clusterKey);
    const secrets = await readPasswordSecrets(spec, (name) => all.secrets.read(namespace, name, { signal }));
    return {
      live,
      spec,
      cluster,
      siblings: all.tables.byIndex(BY_CLUSTER, clusterKey),
      ...secrets,
      manager: await this.#askManager(cluster, callerOf(live, spec), signal),
      clusterDomain,
      nowMs: clock.wallMs(),
    };
  }

  async #askManager(cluster: LiveCluster | undefined, caller: Caller, signal: AbortSignal): Promise<TablesView> {
    const away = { kind: "Unavailable", message: "the cluster has no manager yet" } as const;
    if (!cluster) return away;
    const spec = specInForce(cluster);
    if (!spec) return STRANGE;
    if (spec.suspend) return RESTING;
    // No manager ever led.
    if (cluster.status?.epoch === undefined) return away;
    const port = await this.#connect(cluster, signal);
    if (!port) return away;
    try {
      const { cluster: reported, tables, nodes, status } = await this.#deps.poller.poll(port, caller);
      return {
        kind: "Leads",
        clusterId: reported.clusterId,
        isUndeclared: reported.spec === null,
        acceptedLevel: acceptedLevelOf({ status, nodes }),
        tables,
        nodes,
        status,
      };
    } catch (error) {
      const code = codeOf(error);
      const isBrief = this.#deps.poller.isBrief(caller.cluster, error);
      return { kind: "Unavailable", message: messageOf(error), isBrief, ...(code === undefined ? {} : { code }) };
    }
  }

  async #connect(cluster: LiveCluster, signal: AbortSignal): Promise<ManagerPort | undefined> {
    const spec = specInForce(cluster);
    return spec && this.#deps.observer.reach(cluster, spec, signal);
  }

  /**
   * What its data are in is gone, or going: nothing is left to be deleted with it, and whoever deletes it later, perhaps
   * with no operator there, waits for nobody. A spec that is not understood says at least which cluster it means, and
   * whether the data of a table that is being deleted stay.
   */
  async #letGo(live: LiveTable, signal: AbortSignal): Promise<LiveTable> {
    if (!isHeld(live)) return live;
    const { namespace = "", deletionTimestamp } = live.metadata;
    if (deletionTimestamp !== undefined && !isDeletedWithData(live))
      return await this.#setFinalizer(live, false, signal);
    const all = this.#deps.caches.of(namespace);
    const cluster = all.clusters.get(namespace, clusterNameOf(live));
    // One that may not be seen is not gone: what was to be deleted with the table would stay for ever.
    const mayExist = cluster === undefined && findForbiddenClusters(all) !== undefined;
    return mayExist || !isGone(cluster) ? live : await this.#setFinalizer(live, false, signal);
  }

  /** It is being deleted: the data go with it where it says so and they are its own. */
  async #end(live: LiveTable, spec: TableSpec, signal: AbortSignal): Promise<ReconcileResult> {
    const { namespace = "" } = live.metadata;
    const all = this.#deps.caches.of(namespace);
    const cluster = all.clusters.get(namespace, spec.clusterRef.name);
    if (!cluster) {
      const forbidden = findForbiddenClusters(all);
      // Else it was let go, unless this operator does not lead any more.
      return forbidden ? await this.#refuse(live, forbidden, signal) : { requeueAfterMs: POLL_MS };
    }
    if (spec.deletionPolicy === "Delete") {
      const blocker = await this.#deleteData(live, { spec, cluster }, signal);
      if (blocker === "passing") return { requeueAfterMs: POLL_MS };
      if (blocker) return await this.#refuse(live, blocker, signal);
    }
    await this.#setFinalizer(live, false, signal);
    return {};
  }

  /** What keeps the data; undefined where they are gone, or were never its own. */
  async #deleteData(
    live: LiveTable,
    { spec, cluster }: { readonly spec: TableSpec; readonly cluster: LiveCluster },
    signal: AbortSignal,
  ): Promise<Blocker | "passing" | undefined> {
    const view = await this.#askManager(cluster, callerOf(live, spec), signal);
    if (!this.#deps.runtime.isLeading) return "passing";
    if (view.kind === "Unavailable") return view.isBrief ? "passing" : waitForManager(view);
    const name = tableNameOf(live);
    const owner = live.metadata.uid ?? "";
    const known = view.tables.find((table) => table.name === name);
    if (known?.owner !== owner) return undefined;
    if (!(await this.#isAsRead(live, signal))) return "passing";
    const { generation } = known;
    return this.#callManager((port) => deleteTable(port, name, { owner, generation }), { live, spec, cluster }, signal);
  }

  /** By the API server: while managers were awaited, or a watch was silent, somebody may have decided that the data stay. */
  async #isAsRead({ metadata }: LiveTable, signal: AbortSignal): Promise<boolean> {
    const { namespace = "", name = "", uid, generation } = metadata;
    const now = await this.#deps.runtime.client.get<LiveTable>(PIKA_TABLES, { namespace, name }, { signal });
    if (now) this.#deps.caches.of(namespace).tables.put(now);
    return now?.metadata.uid === uid && now?.metadata.generation === generation;
  }

  async #holdFinalizer(
    { live, spec, cluster, manager }: TableObservation,
    { known, desired }: TablePlan,
    signal: AbortSignal,
  ): Promise<void> {
    if (isGone(cluster)) return;
    // While no manager answers, what it said last shows whether there are data; and what was held stays held.
    const hadData = cluster?.status?.epoch !== undefined && live.status?.slots !== undefined;
    const isUnheard = manager.kind === "Unavailable" && (isHeld(live) || hadData);
    const shallHold = spec.deletionPolicy === "Delete" && (isUnheard || known !== undefined || desired !== undefined);
    if (shallHold !== isHeld(live)) await this.#setFinalizer(live, shallHold, signal);
  }

  /** The table as it is then. */
  async #setFinalizer(live: LiveTable, shallHold: boolean, signal: AbortSignal): Promise<LiveTable> {
    const { runtime, caches } = this.#deps;
    if (!runtime.isLeading) return live;
    const { namespace = "", name = "", resourceVersion, uid, finalizers = [] } = live.metadata;
    const others = finalizers.filter((finalizer) => finalizer !== TABLE_FINALIZER);
    const metadata = { uid, resourceVersion, finalizers: shallHold ? [...others, TABLE_FINALIZER] : others };
    const written = await runtime.client.merge<LiveTable>(PIKA_TABLES, {
      scope: { namespace, name },
      body: { metadata },
      signal,
    });
    caches.of(namespace).tables.put(written);
    return written;
  }

  /** Writes the status and sends its events. Returns the delay for another attempt if it could not be written yet. */
  async #write(
    live: LiveTable,
    { status, notices }: StatusReport<TableStatus>,
    signal: AbortSignal,
  ): Promise<number | undefined> {
    const { runtime, caches } = this.#deps;
    const tables = caches.of(live.metadata.namespace ?? "").tables;
    const now = tables.byKey(keyOf(live)) ?? live;
    const store = tables as unknown as ObjectStore<KubeObject>;
    const result = await runtime.status.write(now, status, { resource: PIKA_TABLES, store, signal });
    if (result.kind === "Written") {
      for (const event of eventsOfTable(now.status, status, notices)) {
        runtime.events.record({ resource: PIKA_TABLES, object: live, ...event });
      }
    }
    return "retryAfterMs" in result ? result.retryAfterMs : undefined;
  }

  /** Says why nothing is done, and leaves the rest of the status as it was known last. */
  async #refuse(live: LiveTable, blocker: Blocker, signal: AbortSignal): Promise<ReconcileResult> {
    const { namespace = "", generation = 0 } = live.metadata;
    const cluster = this.#deps.caches.of(namespace).clusters.get(namespace, clusterNameOf(live));
    const progress: ProgressInput = {
      before: live.status?.conditions,
      generation,
      blocker,
      nowMs: this.#deps.clock.wallMs(),
      deadlineMs: tableDeadlineMs(cluster),
      progressedMs: 0,
      done: { reason: "Ready", message: "" },
      failures: [blocker.reason],
    };
    const kept = live.status?.conditions?.filter(({ type }) => !["Ready", "Reconciling", "Stalled"].includes(type));
    const conditions = [...progressConditions(progress), ...(kept ?? [])];
    const tooSoonMs = await this.#write(
      live,
      { status: { ...live.status, observedGeneration: generation, conditions }, notices: [] },
      signal,
    );
    const againMs = blocker.kind === "Retry" ? blocker.afterMs : undefined;
    const due = [tooSoonMs, againMs, deadlineLeftMs(progress)].filter((afterMs) => afterMs !== undefined);
    return due.length === 0 ? {} : { requeueAfterMs: Math.min(...due) };
  }
}

const CREDENTIAL_FIELDS = [
  "clusterRef",
  "tableName",
  "passwordSecretRef",
  "users",
  "connectionSecret",
  "connectionSecretOmitsSsl",
];

const RESTING: TablesView = { kind: "Unavailable", reason: SUSPENDED, message: "its PikaCluster is suspended" };

/** Its own status says which field. */
const STRANGE: TablesView = {
  kind: "Unavailable",
  message: "this operator does not understand the spec of its PikaCluster",
};

function isHeld({ metadata }: LiveTable): boolean {
  return metadata.finalizers?.includes(TABLE_FINALIZER) ?? false;
}

function isDeletedWithData({ spec }: LiveTable): boolean {
  return (spec as { readonly deletionPolicy?: unknown } | undefined)?.deletionPolicy === "Delete";
}

/** Whether its status is about its spec as it is, and says that something is still to come. */
function saysUnfinished({ metadata, status }: LiveTable): boolean {
  const ready = status?.conditions?.find(({ type }) => type === "Ready");
  return ready !== undefined && ready.status !== "True" && ready.observedGeneration === metadata.generation;
}

function isGone(cluster: LiveCluster | undefined): boolean {
  return cluster === undefined || cluster.metadata.deletionTimestamp !== undefined;
}

function callerOf({ metadata }: LiveTable, spec: TableSpec): Caller {
  const { namespace = "", name = "" } = metadata;
  return { cluster: objectKey(namespace, spec.clusterRef.name), object: `PikaTable ${name}` };
}

async function deleteTable(
  port: ManagerPort,
  name: string,
  intent: { readonly owner: string; readonly generation: number },
): Promise<void> {
  try {
    await port.deleteTable(name, intent);
  } catch (error) {
    if (codeOf(error) !== "NotFound") throw error;
  }
}

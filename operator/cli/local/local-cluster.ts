/**
 * Brings a local cluster to a plan and keeps it there: the local stand-in for the Kubernetes operator.
 * Flow of `apply`: start the processes that are missing → tell the manager the desired state → wait until every slot
 * has a leader and every follower is in sync → wait for changes of `consistency` → convert the nodes to the plan's engine.
 * Each step is idempotent, so a newer plan simply starts over. The manager is
 * told of tables only where it has them otherwise: each table that is put is planned and stored.
 * `settle` follows: it waits for the moves, and takes out the nodes that leave.
 */

import { isDeepStrictEqual } from "node:util";
import { type Clock, delay } from "../../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import type {
  ClusterReply,
  PutClusterRequest,
  PutTableRequest,
  StatusReply,
  TableReply,
  TableSpec,
} from "../../../node/meta/api/manager-api.ts";
import type { MoveSummary, MovesReply } from "../../../node/meta/api/moves-api.ts";
import { minInSyncOf } from "../../api/v1alpha1/cluster/failover.ts";
import { ENGINE_FIELD, LEVEL_OF_ENGINE } from "../../api/v1alpha1/cluster/storage-engines.ts";
import { keyLayoutOf } from "../../api/v1alpha1/table/distribution.ts";
import { findQuotaHold, hasHeardNodes, type SizedTable } from "../../api/v1alpha1/table/eviction-guard.ts";
import { tablePlacementOf } from "../../api/v1alpha1/table/placement.ts";
import { describeFinding } from "../../diagnosis/finding.ts";
import { findEngineBlockers } from "../../diagnosis/rules/engines.ts";
import type { ManagerClient } from "../../manager/api/client.ts";
import { describeMoves, isAtRest, MOVES_POLL_MS, Standstill } from "../steps/move-wait.ts";
import { type DeferredField, putOrDefer, withoutDeferredTables } from "./deferred-fields.ts";
import { isConverting, LocalEngines, needsRestart } from "./engines.ts";
import { applyHold, type QuotaHolds } from "./held-quotas.ts";
import type { LocalNode, LocalPlan, LocalTable } from "./plan.ts";
import { listBatches } from "./restart-batches.ts";
import { findMembers, type ScalingDeps, shrink, steerDrains } from "./scaling.ts";
import type { ClusterRecord } from "./state-directory.ts";
import type { ProcessSpec, Supervisor } from "./supervisor.ts";

type KnownTable = SizedTable &
  Pick<
    TableReply,
    "name" | "owner" | "generation" | "isTogether" | "presentConsistency" | "heldQuota" | "restoreSource"
  >;

/** The parts of a plan that are not applied. */
interface Waiting {
  readonly deferred: readonly DeferredField[];
  readonly holds: QuotaHolds;
}

/** What is asked of the manager; the API's client fits. */
export type ManagerPort = ScalingDeps["manager"] & {
  restartBatch: ManagerClient["restartBatch"];
  moves(): Promise<Pick<MovesReply, "count">>;
  cluster(): Promise<Pick<ClusterReply, "generation"> & Partial<Pick<ClusterReply, "spec">>>;
  putCluster(request: PutClusterRequest): Promise<unknown>;
  tables(): Promise<readonly KnownTable[]>;
  putTable(name: string, request: PutTableRequest): Promise<unknown>;
};

export interface LocalClusterDeps extends ScalingDeps {
  readonly supervisor: Supervisor;
  readonly manager: ManagerPort;
  readonly clock: Clock;
  /** SHA-256 of a password, hex. */
  readonly hashPassword: (password: string) => string;
  /** Processes of a plan. */
  readonly specify: (plan: LocalPlan) => readonly ProcessSpec[];
  /** What a node's start waits for; undefined once it is ready. */
  readonly askReadiness: (node: LocalNode) => Promise<string | undefined>;
}

export interface Progress {
  readonly text: string;
  /** What is in the way outside of this cluster: the metadata store does not answer, or is being rebuilt, and why. */
  readonly fault?: string;
  /** The wait is part of a conversion to another engine, and may take hours. */
  readonly isConverting?: boolean;
}

/** Between two questions to the manager while starting. */
const POLL_MS = 100;
/** A status makes the manager look at every slot, so the pause after one grows with their number, up to a limit. */
const SLOTS_PER_POLL_MS = 40;
const MAX_POLL_MS = 1000;
/** Without any progress for this long it is an error that says what is missing; the processes go on. */
const STALLED_MS = 60_000;
/** A manager that was just started refuses connections for a moment. That is reported as an error only after this time. */
const MANAGER_START_MS = 10_000;
/** Time without the metadata store does not count to that, as somebody must start it; but there is an end to it, too. */
export const STORE_DEADLINE_MS = 600_000;
/** A node that is restarted for its engine may need this long before and after the conversion itself. */
const RESTART_MS = 600_000;
/** What each table adds to the longest time: it is stored, planned and given its slots. */
const TABLE_MS = 1000;
/** The manager has planned again within this time. */
const REPLAN_MS = 3000;

/** So many tables are put one after the other: they are made in the order of the manifests. */
const FEW_TABLES = 32;
/** This many tables are applied at once. The managers place them together, and the nodes get one topology for them. */
const TABLES_AT_ONCE = 16;

/** The longest time that a plan of so many tables may take, whatever progress it makes, unless replicas are being copied. */
export function longestApplyMs(tableCount: number): number {
  return STORE_DEADLINE_MS + TABLE_MS * tableCount;
}

/** How long one `apply` goes on, and whom it tells what it waits for. */
class Patience {
  readonly signal: AbortSignal;
  readonly #clock: Clock;
  readonly #startMs: number;
  readonly #onProgress: (progress: Progress) => void;
  #latestEndMs: number;
  #endMs = 0;
  #conversionEndMs = 0;
  #copiedMs: number | undefined;
  #doneCount = 0;

  constructor(
    clock: Clock,
    options: {
      readonly signal: AbortSignal;
      readonly onProgress: (progress: Progress) => void;
      readonly longestMs: number;
    },
  ) {
    this.#clock = clock;
    this.#startMs = clock.monotonicMs();
    this.#latestEndMs = this.#startMs + options.longestMs;
    this.signal = options.signal;
    this.#onProgress = options.onProgress;
    this.begin();
  }

  /** Another thing is counted from now on. */
  begin(): void {
    this.#doneCount = 0;
    this.#goOn();
  }

  /** More than ever before is progress. */
  count(doneCount: number): void {
    if (doneCount <= this.#doneCount) return;
    this.#doneCount = doneCount;
    this.#goOn();
  }

  /** A copy takes as long as its data need, so there is no longest time while it gets further. */
  noteCopies(progressedMs: number | undefined): void {
    if (progressedMs === undefined || progressedMs === this.#copiedMs) return;
    this.#copiedMs = progressedMs;
    this.#latestEndMs = Math.max(this.#latestEndMs, this.#clock.monotonicMs() + STALLED_MS);
    this.#goOn();
  }

  /** A conversion takes as long as the data need, and so does catching up afterwards. */
  noteConversion(): void {
    this.#conversionEndMs = this.#clock.monotonicMs() + RESTART_MS;
  }

  get isConverting(): boolean {
    return this.#clock.monotonicMs() < this.#conversionEndMs;
  }

  #goOn(): void {
    this.#endMs = Math.min(this.#clock.monotonicMs() + STALLED_MS, this.#latestEndMs);
  }

  tell(text: string): void {
    this.#onProgress({ text });
  }

  /** Tells what it waits for, and waits a little. @throws OperatingError `NotReady` with what is missing when the time is over. */
  async wait(missing: string, cause?: unknown, pauseMs = POLL_MS): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    const isStoreAway = codeOf(cause) === "StoreUnavailable" || codeOf(cause) === "ManagerSettling";
    if (isStoreAway) this.#goOn();
    const { isConverting } = this;
    const isStarting = codeOf(cause) === "ManagerUnavailable" && nowMs - this.#startMs < MANAGER_START_MS;
    this.#onProgress({
      text: isStarting ? STARTING : missing,
      ...(isStoreAway ? { fault: missing } : {}),
      ...(isConverting && { isConverting }),
    });
    if (nowMs >= this.#endMs && !isConverting) {
      const seconds = Math.round((nowMs - this.#startMs) / 1000);
      throw new OperatingError("NotReady", `not ready after ${seconds} s: ${missing}`, { cause });
    }
    await delay(this.#clock, pauseMs, this.signal);
  }
}

export class LocalCluster {
  readonly #deps: LocalClusterDeps;
  readonly #engines = new LocalEngines();
  /** Whether each node's process was started with client certificates required. */
  readonly #checksClients = new Map<string, boolean>();
  /** The generation that the manager had before the first plan of this process: plans are counted on from there. */
  #former: number | undefined;

  constructor(deps: LocalClusterDeps) {
    this.#deps = deps;
  }

  /**
   * Makes the plan true, except for the `deferred` fields, which need a higher feature level, and the quotas in `holds`.
   * `generation` grows with each plan, from 1 in each life of the supervising process.
   * @throws OperatingError `NotReady` with what is missing, after 60 s without progress while the metadata store answers, or
   *   after `longestApplyMs` while nothing is copied or converted; the manager's own error when it refuses the plan; the signal's reason when it aborts.
   */
  async apply(options: {
    readonly plan: LocalPlan;
    readonly generation: number;
    readonly onProgress: (progress: Progress) => void;
    readonly signal: AbortSignal;
  }): Promise<StatusReply & Waiting> {
    const { plan, onProgress, signal } = options;
    const longestMs = longestApplyMs(plan.tables.length);
    const patience = new Patience(this.#deps.clock, { signal, onProgress, longestMs });
    await this.#startProcesses(plan);
    const owner = ownerOf(plan);
    patience.tell(STARTING);
    const stored = await this.#untilAccepted(patience, () => this.#deps.manager.cluster());
    this.#former ??= stored.generation;
    const generation = this.#former + options.generation;
    const wanted: PutClusterRequest["spec"] = {
      nodes: plan.nodes.length,
      adminPasswordHashes: this.#hashesOf(plan.adminPassword, plan.previousAdminPassword),
      nodeConfig: plan.liveConfig,
      ...plan.heldLevel,
      ...plan.failover,
      ...plan.placement,
      ...(plan.backup && { backup: { ...(plan.backup.tables && { tables: plan.backup.tables }), expectsHeld: true } }),
    };
    // A new cluster needs the rest of its spec to reach its feature level.
    const deferred = await putOrDefer(wanted, stored.spec ?? ({} as typeof wanted), (spec) =>
      this.#untilAccepted(patience, () => this.#deps.manager.putCluster({ owner, generation, spec })),
    );
    await this.#untilAccepted(patience, () => steerDrains(plan, this.#deps));
    await this.#changeZones(patience, plan);
    // Restored metadata may lack a table or have an old quota, and a request would override what the nodes know.
    if (plan.tables.some(hasEvictionPolicy)) await this.#untilStatus(patience, plan, hasHeardNodes);
    const first = await this.#putTables(patience, { tables: plan.tables, owner, generation });
    deferred.push(...first.deferred);
    const tableCount = withoutDeferredTables(plan, deferred).tables.length;
    let status = await this.#untilReady(patience, plan, tableCount);
    // The sizes of tables are known only now if the cluster has just started.
    const tables = plan.tables.filter(({ name }) => first.holds.has(name));
    const { holds } = tables.length > 0 ? await this.#putTables(patience, { tables, owner, generation }) : first;
    if (await this.#awaitModeChanges(patience, plan)) status = await this.#untilReady(patience, plan, tableCount);
    status = (await this.#changeClientChecks(patience, plan)) ?? status;
    const level = plan.engine && LEVEL_OF_ENGINE[plan.engine];
    if (level !== undefined && status.featureLevel < level) {
      return { ...status, holds, deferred: [...deferred, { field: ENGINE_FIELD, level, rest: "applied" }] };
    }
    return { ...((await this.#convertNodes(patience, plan)) ?? status), deferred, holds };
  }

  /**
   * Judges the quotas of an applied plan again, and repeats to the manager which of them wait, so that it keeps showing them.
   * @throws the manager's error, also if a newer plan was applied meanwhile.
   */
  async renewHolds(plan: LocalPlan, planGeneration: number): Promise<QuotaHolds> {
    const { manager } = this.#deps;
    const { known, holds } = await this.#readTables(plan.tables);
    const intent = { owner: ownerOf(plan), generation: (this.#former ?? 0) + planGeneration };
    for (const [name, { held }] of holds) {
      const table = known.get(name);
      // A spec from restored metadata has generation 0 once the manager has settled. Only `pika apply` may declare it again.
      if (!table?.generation || table.isSettling) continue;
      await manager.putTable(name, { ...intent, spec: table.spec, heldQuota: held });
    }
    return holds;
  }

  /** What the manager has of each table, and the quotas of `tables` that must wait. */
  async #readTables(
    tables: readonly LocalTable[],
  ): Promise<{ readonly known: ReadonlyMap<string, KnownTable>; readonly holds: QuotaHolds }> {
    const { manager } = this.#deps;
    const nodes = tables.some(hasEvictionPolicy) ? await manager.nodes() : [];
    const known = new Map((await manager.tables()).map((table) => [table.name, table]));
    const holds = tables.flatMap(({ name, features, confirmation }) => {
      const table = known.get(name);
      const hold = table && findQuotaHold({ wanted: features?.quota, table, nodes, confirmation });
      return hold ? [[name, hold] as const] : [];
    });
    return { known, holds: new Map(holds) };
  }

  /** Also abandons a conversion that the plan no longer wants. The node then starts with the engine that it had. */
  async #startProcesses(plan: LocalPlan): Promise<void> {
    const { supervisor, askReadiness } = this.#deps;
    const nodes = [...plan.nodes, ...plan.leaving];
    const starting = nodes.map(processOf).filter((name) => !supervisor.names().includes(name));
    const outdated = this.#engines.adopt(plan.engine, starting);
    for (const name of starting) this.#checksClients.set(name, checksClients(plan));
    this.#ensure(plan);
    for (const node of nodes.filter((one) => outdated.includes(processOf(one)))) {
      if (isConverting((await askReadiness(node)) ?? "")) await this.#restart(plan, node);
    }
  }

  #ensure(plan: LocalPlan): void {
    this.#deps.supervisor.ensure(this.#engines.addFlags(this.#deps.specify(plan)));
  }

  async #restart(plan: LocalPlan, ...nodes: readonly LocalNode[]): Promise<void> {
    await Promise.all(nodes.map((node) => this.#deps.supervisor.remove(processOf(node))));
    for (const node of nodes) this.#checksClients.set(processOf(node), checksClients(plan));
    this.#ensure(plan);
  }

  /**
   * Client certificates are required by a flag, so nodes restart for a change: in batches, each in a cluster that is ready.
   * @returns the status after the last restart; undefined if there was none.
   */
  async #changeClientChecks(patience: Patience, plan: LocalPlan): Promise<StatusReply | undefined> {
    let status: StatusReply | undefined;
    const isDue = (node: LocalNode) => this.#checksClients.get(processOf(node)) !== checksClients(plan);
    const due = [...plan.nodes, ...plan.leaving].filter(isDue);
    for await (const batch of listBatches(due, plan.maxUnavailable ?? 1, this.#deps.manager)) {
      patience.signal.throwIfAborted();
      await this.#restart(plan, ...batch);
      patience.begin();
      // For a moment, the manager still shows the old process as ready.
      for (const node of batch) {
        while ((await this.#readinessOf(patience, node)) !== undefined)
          await patience.wait(`${node.name} restarts for spec.tls.clientCertificates`);
      }
      status = await this.#untilReady(patience, plan);
    }
    return status;
  }

  /**
   * Restarts each node that lacks the plan's engine once: in batches, each in a cluster that is ready.
   * @returns the status after the last restart; undefined if there was none.
   */
  async #convertNodes(patience: Patience, plan: LocalPlan): Promise<StatusReply | undefined> {
    const { engine } = plan;
    if (engine === undefined) return undefined;
    const members = await this.#untilAccepted(patience, () => findMembers(plan, this.#deps));
    const due = plan.nodes.filter(({ name }) => members.some((one) => one.name === name && needsRestart(one, engine)));
    let status: StatusReply | undefined;
    let count = 0;
    for await (const batch of listBatches(due, plan.maxUnavailable ?? 1, this.#deps.manager)) {
      patience.signal.throwIfAborted();
      patience.noteConversion();
      for (const node of batch) this.#engines.set(processOf(node), engine);
      await this.#restart(plan, ...batch);
      // For a moment, the manager still shows the old process as ready.
      for (const node of batch) {
        count++;
        for (let text = await this.#readinessOf(patience, node); text; text = await this.#readinessOf(patience, node))
          await patience.wait(`converting to ${engine}, node ${count} of ${due.length} · ${text}`);
      }
      status = await this.#untilReady(patience, plan);
    }
    return status;
  }

  /** What the node waits for, with its name; undefined if it is ready. */
  async #readinessOf(patience: Patience, node: LocalNode): Promise<string | undefined> {
    const text = await this.#deps.askReadiness(node);
    if (text === undefined) return undefined;
    if (isConverting(text)) patience.noteConversion();
    return `${node.name}: ${text}`;
  }

  /** What unready nodes wait for. They may be converting since `pika up` started them, or for an earlier plan. */
  async #describeStarts(patience: Patience, plan: LocalPlan, { nodes }: StatusReply): Promise<string[]> {
    if (plan.engine === undefined) return [];
    if (nodes.ready >= nodes.desired) {
      if (patience.isConverting) patience.noteConversion();
      return [];
    }
    const texts = await Promise.all(plan.nodes.map((node) => this.#readinessOf(patience, node)));
    return texts.filter((text) => text !== undefined);
  }

  /** Notes about the nodes that could not use the plan's engine. */
  async #listBlockers(plan: LocalPlan): Promise<string[]> {
    if (plan.engine === undefined) return [];
    const blockers = findEngineBlockers({ nodes: await findMembers(plan, this.#deps) });
    return blockers.map(({ text }) => describeFinding({ text, remedy: "run `pika apply` to try again" }));
  }

  /**
   * Resolves when nothing moves and no node is left over. An obstacle is told and does not end it, since a person may remove
   * that without new manifests. @throws only the signal's reason.
   */
  async settle(
    plan: LocalPlan,
    tell: (moves: NonNullable<ClusterRecord["moves"]>) => void,
    signal: AbortSignal,
  ): Promise<StatusReply> {
    const { manager, clock } = this.#deps;
    const standstill = new Standstill(clock);
    let quietMs = 0;
    for (let answeredMs = clock.monotonicMs(); ; await delay(clock, MOVES_POLL_MS, signal)) {
      try {
        const isShrunk = await shrink(plan, this.#deps);
        const status = await manager.status();
        const { moves } = status;
        answeredMs = clock.monotonicMs();
        // Moves that a person has cancelled are no failure of the manifests, unless they keep a node from leaving.
        const matters = ({ reason }: { readonly reason: string }) => reason !== "Cancelled" || !isShrunk;
        const isMoved = moves ? isAtRest(moves) && !moves.obstacles.some(matters) : !status.isSettling;
        const isQuiet = isShrunk && isMoved && (moves === undefined || (await this.#isInPlace(plan, moves)));
        quietMs = isQuiet ? quietMs + MOVES_POLL_MS : 0;
        // The status is of the manager's last plan, whereas the list of moves is made anew.
        if (isQuiet && (!moves?.isBalanced || quietMs > REPLAN_MS || (await manager.moves()).count === 0))
          return { ...status, notes: [...(await this.#listBlockers(plan)), ...status.notes] };
        const rest = isShrunk ? "waiting for links and leaders" : LEAVING;
        const text = moves && !isMoved ? `moves: ${describeMoves(moves)}` : rest;
        tell({ text, obstacle: moves && standstill.explain(moves, matters) });
      } catch (error) {
        const isStalled = clock.monotonicMs() - answeredMs >= STALLED_MS;
        tell({
          text: codeOf(error) === "NodeAlive" ? LEAVING : messageOf(error),
          obstacle: isStalled ? messageOf(error) : undefined,
        });
      }
    }
  }

  /** No move is planned to a node that its peers have not found yet, and the hand-overs of a table that gathers are no moves. */
  async #isInPlace(plan: LocalPlan, { isBalanced }: MoveSummary): Promise<boolean> {
    const members = await findMembers(plan, this.#deps);
    const unreached = new Set(members.flatMap(({ unreachablePeers }) => unreachablePeers));
    if (members.some(({ id }) => unreached.has(id))) return false;
    return !isBalanced || (await this.#deps.manager.tables()).every(({ isTogether }) => isTogether !== false);
  }

  /** A local zone is only a flag, so a node changes it by a restart: one at a time, each in a cluster that is ready. */
  async #changeZones(patience: Patience, plan: LocalPlan): Promise<void> {
    const findMisplaced = async () => {
      const members = await this.#untilAccepted(patience, () => findMembers(plan, this.#deps));
      return plan.nodes.filter((node) => members.some(({ name, zone }) => name === node.name && zone !== node.zone));
    };
    for (const node of await findMisplaced()) {
      await this.#untilReady(patience, plan);
      patience.signal.throwIfAborted();
      if (!(await findMisplaced()).includes(node)) continue;
      await this.#restart(plan, node);
      patience.begin();
      while ((await findMisplaced()).includes(node)) await patience.wait(`${node.name} restarts to change its zone`);
    }
  }

  async #putTables(
    patience: Patience,
    {
      tables,
      owner,
      generation,
    }: { readonly tables: readonly LocalTable[]; readonly owner: string; readonly generation: number },
  ): Promise<Waiting> {
    const { known: before, holds } = await this.#untilAccepted(patience, () => this.#readTables(tables));
    const changed = tables
      .map((table) => ({
        name: table.name,
        ...applyHold(this.#specOf(table), holds.get(table.name)),
        ...(table.restoreSource && { restoreSource: table.restoreSource }),
      }))
      .filter(({ name, spec, heldQuota, restoreSource }) => {
        const has = before.get(name);
        // A restore sets the generation to 0, and the table's moves wait until it is declared again.
        if (has?.owner !== owner || has.generation === 0) return true;
        if (restoreSource && !isDeepStrictEqual(has.restoreSource, restoreSource)) return true;
        return !isDeepStrictEqual([has.spec, has.heldQuota], [spec, heldQuota]);
      });
    const deferred: DeferredField[] = [];
    const atOnce = changed.length > FEW_TABLES ? TABLES_AT_ONCE : 1;
    for (let done = 0; done < changed.length; done += atOnce) {
      patience.signal.throwIfAborted();
      patience.tell(`table ${done + 1} of ${changed.length}: ${changed[done]?.name}`);
      const puts = changed.slice(done, done + atOnce).map(async ({ name, spec: wanted, ...report }) => {
        const fields = await putOrDefer(wanted, before.get(name)?.spec, (spec) =>
          this.#untilAccepted(patience, () =>
            this.#deps.manager.putTable(name, { owner, generation, spec, ...report }),
          ),
        );
        return fields.map((field) => ({ ...field, table: name }));
      });
      deferred.push(...(await Promise.all(puts)).flat());
      patience.count(done + 1);
    }
    patience.begin();
    return { deferred, holds };
  }

  #specOf(table: LocalTable): TableSpec {
    const { replicas, consistency = "Asynchronous", clientRouting, password } = table;
    const passwordHashes = this.#hashesOf(password, table.previousPassword);
    return {
      ...keyLayoutOf(table),
      replicas,
      consistency,
      clientRouting,
      passwordHashes,
      ...minInSyncOf(table),
      ...tablePlacementOf(table),
      ...table.features,
      ...(table.restore && { restore: true }),
    };
  }

  #hashesOf(password: string, previous = ""): string[] {
    return [password, previous].filter((one) => one !== "").map((one) => this.#deps.hashPassword(one));
  }

  async #untilAccepted<T>(patience: Patience, ask: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await ask();
      } catch (error) {
        if (!(error instanceof OperatingError && PASSING.has(error.code))) throw error;
        await patience.wait(error.message, error);
      }
    }
  }

  /** Waits until the plan's tables have the `consistency` that they ask for. @returns whether it had to wait. */
  async #awaitModeChanges(patience: Patience, plan: LocalPlan): Promise<boolean> {
    const { manager } = this.#deps;
    const names = new Set(plan.tables.map(({ name }) => name));
    for (let hasWaited = false; ; hasWaited = true) {
      const tables = await this.#untilAccepted(patience, () => manager.tables());
      const changing = tables.find(
        ({ name, presentConsistency }) => names.has(name) && presentConsistency !== undefined,
      );
      if (changing === undefined) return hasWaited;
      const { moves, notes } = await this.#untilAccepted(patience, () => manager.status());
      patience.noteCopies(moves?.progressedMs);
      await patience.wait([`table ${changing.name} is changing to ${changing.spec.consistency}`, ...notes].join(" · "));
    }
  }

  #untilReady(patience: Patience, plan: LocalPlan, tableCount = 0): Promise<StatusReply> {
    return this.#untilStatus(patience, plan, (status) => isStarted(status) && status.tables.total >= tableCount);
  }

  async #untilStatus(
    patience: Patience,
    plan: LocalPlan,
    isMet: (status: StatusReply) => boolean,
  ): Promise<StatusReply> {
    for (;;) {
      let missing: string;
      let cause: unknown;
      let pauseMs = POLL_MS;
      try {
        const status = await this.#deps.manager.status();
        if (isMet(status)) return status;
        missing = [...(await this.#describeStarts(patience, plan, status)), describeProgress(status)].join(" · ");
        pauseMs = Math.min(MAX_POLL_MS, Math.max(POLL_MS, status.slots.total / SLOTS_PER_POLL_MS));
        patience.noteCopies(status.moves?.progressedMs);
        patience.count(
          status.nodes.ready + status.slots.withLeader + status.slots.total - status.slots.underReplicated,
        );
      } catch (error) {
        missing = messageOf(error);
        cause = error;
      }
      await patience.wait(missing, cause, pauseMs);
    }
  }
}

function hasEvictionPolicy({ features }: LocalTable): boolean {
  return features?.quota?.evictionPolicy !== undefined;
}

function ownerOf({ cluster }: LocalPlan): string {
  return `local/${cluster}`;
}

function checksClients({ clientCertificates }: LocalPlan): boolean {
  return clientCertificates !== undefined;
}

function processOf({ index }: LocalNode): string {
  return `node-${index}`;
}

/** A cluster whose disks are full counts as started: clients must be able to delete, and nodes must be able to join. */
function isStarted({ isReady, writeFaults, isSettling, storeFault, nodes, tables, behind }: StatusReply): boolean {
  if (isReady || writeFaults === undefined || isSettling || storeFault !== undefined) return isReady;
  const isApplied = behind === undefined || behind.config.length + behind.credentials.length === 0;
  return isApplied && nodes.ready >= nodes.desired && tables.ready === tables.total;
}

/** The manager is starting, has no leader, cannot reach or rebuilds its store, or has changed the epoch: asked again until the deadline. */
const PASSING = new Set(["ManagerUnavailable", "NoLeader", "StoreUnavailable", "ManagerSettling", "EpochChanged"]);
const STARTING = "waiting for the manager";
const LEAVING = "waiting for nodes to leave";

/** One line for people: nodes and slots, and what is being waited for. */
export function describeProgress(status: StatusReply): string {
  const { nodes, slots, tables } = status;
  const notes = status.notes.length > 0 ? ` · ${status.notes.join("; ")}` : "";
  const moves = status.moves && !isAtRest(status.moves) ? ` · moves: ${describeMoves(status.moves)}` : "";
  const inSync = slots.total - slots.underReplicated;
  return (
    `nodes ${nodes.ready}/${nodes.desired} ready · tables ${tables.ready}/${tables.total} ready · ` +
    `slots ${slots.withLeader}/${slots.total} with a leader, ${inSync}/${slots.total} in sync${moves}${notes}`
  );
}

/**
 * Reconciles a local cluster with a plan. This is the local counterpart of the Kubernetes operator. `apply` has these steps:
 * 1. Start the missing processes.
 * 2. Send the desired state to the manager.
 * 3. Wait until every slot has a leader and every follower is in sync.
 * 4. Wait until changes of a table's mode and of `readOnly` have taken effect.
 *
 * Each step is idempotent, so a newer plan simply starts over.
 * After `apply`, `settle` waits for replica moves and removes surplus nodes.
 */

import { type Clock, delay } from "../../../node/base/clock.ts";
import { codeOf, messageOf } from "../../../node/base/errors.ts";
import type { ClusterReply, PutClusterRequest, StatusReply } from "../../../node/meta/api/manager-api.ts";
import type { MoveSummary, MovesReply } from "../../../node/meta/api/moves-api.ts";
import { describeReadOnly } from "../../../node/meta/tables/read-only.ts";
import { hasHeardNodes } from "../../api/v1alpha1/table/eviction-guard.ts";
import { hasWriteFault, listNotes } from "../../diagnosis/notes.ts";
import type { ManagerClient } from "../../manager/api/client.ts";
import { describeMoves, isAtRest, MOVES_POLL_MS, MoveStall } from "../steps/move-wait.ts";
import { ApplyDeadlines, longestApplyMs, POLL_MS, type Progress, STALLED_MS, STARTING } from "./apply-deadlines.ts";
import type { QuotaHolds } from "./held-quotas.ts";
import type { LocalNode, LocalPlan } from "./plan.ts";
import { listBatches } from "./restart-batches.ts";
import { findMembers, reconcileDrains, type ScalingDeps, shrink } from "./scaling.ts";
import type { ClusterRecord } from "./state-directory.ts";
import { awaitHandOver, awaitSuccessors } from "./successor-wait.ts";
import type { ProcessSpec, Supervisor } from "./supervisor.ts";
import { findCreationFault } from "./table-access.ts";
import {
  hasEvictionPolicy,
  hashPasswords,
  type KnownTable,
  LocalTables,
  type TablePort,
  type Waiting,
} from "./tables.ts";

/** The manager API calls that a local cluster needs. `ManagerClient` implements them. */
export type ManagerPort = ScalingDeps["manager"] &
  TablePort & {
    prepareRestart: ManagerClient["prepareRestart"];
    restartBatch: ManagerClient["restartBatch"];
    restartSafety: ManagerClient["restartSafety"];
    moves(): Promise<Pick<MovesReply, "count">>;
    cluster(): Promise<Pick<ClusterReply, "generation">>;
    putCluster(request: PutClusterRequest): Promise<unknown>;
  };

export interface LocalClusterDeps extends ScalingDeps {
  readonly supervisor: Supervisor;
  readonly manager: ManagerPort;
  readonly clock: Clock;
  /** SHA-256 of a password, hex. */
  readonly hashPassword: (password: string) => string;
  /** Returns the processes that a plan needs. */
  readonly specify: (plan: LocalPlan) => readonly ProcessSpec[];
  /** Returns why a starting node is not ready yet, or undefined once it is ready. */
  readonly askReadiness: (node: LocalNode) => Promise<string | undefined>;
  /** Asks a node whether it is currently converting its database from LevelDB. */
  readonly askConverting: (node: LocalNode) => Promise<boolean>;
}

/**
 * The interval between status polls grows by 1 ms for every this many slots, up to MAX_POLL_MS.
 * Large clusters are polled less often, because the manager examines every slot for each request.
 */
const SLOTS_PER_POLL_MS = 40;
const MAX_POLL_MS = 1000;
/** The manager replans its moves within this time. */
const REPLAN_MS = 3000;

export class LocalCluster {
  readonly #deps: LocalClusterDeps;
  readonly #tables: LocalTables;
  /** Records, for each node process, whether it was started with the flag that requires client certificates. */
  readonly #checksClients = new Map<string, boolean>();
  /**
   * An offset that is added to a plan's generation before it is sent to the manager.
   * It is the generation that the manager already had when this process applied its first plan.
   * Each `pika up` counts its plans from 1, so without the offset the generation would go back after a restart.
   */
  #baseGeneration: number | undefined;

  constructor(deps: LocalClusterDeps) {
    this.#deps = deps;
    this.#tables = new LocalTables(deps);
  }

  /**
   * Applies the plan, and returns the cluster's status. The result also lists what could not be applied yet.
   * @param options.generation the plan's number. It starts at 1 in each `pika up` process, and grows with each plan.
   * @throws OperatingError `NotReady` after 60 s without progress. An outage of the metadata store does not count.
   * @throws OperatingError `NotReady` after `longestApplyMs` in total. Replica copies and engine conversions extend this limit.
   * @throws the manager's error if it refuses the plan, or the signal's reason on abort.
   */
  async apply(options: {
    readonly plan: LocalPlan;
    readonly generation: number;
    readonly onProgress: (progress: Progress) => void;
    readonly signal: AbortSignal;
  }): Promise<StatusReply & Waiting & { readonly keptPasswords: readonly string[] }> {
    const { plan, onProgress, signal } = options;
    const longestMs = longestApplyMs(plan.tables.length);
    const deadlines = new ApplyDeadlines(this.#deps.clock, { signal, onProgress, longestMs });
    this.#startProcesses(plan);
    const owner = ownerOf(plan);
    deadlines.report(STARTING);
    const stored = await deadlines.untilAccepted(() => this.#deps.manager.cluster());
    this.#baseGeneration ??= stored.generation;
    const generation = this.#baseGeneration + options.generation;
    const spec: PutClusterRequest["spec"] = {
      nodes: plan.nodes.length,
      adminPasswordHashes: hashPasswords([plan.adminPassword, plan.previousAdminPassword], this.#deps.hashPassword),
      nodeConfig: plan.liveConfig,
      ...plan.heldLevel,
      ...plan.failover,
      ...plan.placement,
      ...(plan.backup && { backup: { ...(plan.backup.tables && { tables: plan.backup.tables }), expectsHeld: true } }),
    };
    await deadlines.untilAccepted(() => this.#deps.manager.putCluster({ owner, generation, spec }));
    await deadlines.untilAccepted(() => reconcileDrains(plan, this.#deps));
    await this.#changeZones(deadlines, plan);
    // If a table can evict keys, wait until the nodes have reported to the manager before sending the table specs.
    // A manager whose metadata was restored from a backup may lack a table, or have an old quota, until then.
    // A spec sent that early would override the newer state that the nodes have.
    // The same wait applies before a table is refused for being new.
    const needsReports = plan.tables.some(
      (table) => hasEvictionPolicy(table) || findCreationFault(table) !== undefined,
    );
    if (needsReports) await this.#untilStatus(deadlines, plan, hasHeardNodes);
    const first = await this.#tables.put(deadlines, { tables: plan.tables, owner, generation });
    const { unpromoted } = first;
    const tableCount = plan.tables.length;
    let status = await this.#untilReady(deadlines, plan, tableCount);
    // Retry the quotas that were held back for the user's confirmation.
    // Right after a start, table sizes are unknown, so even a harmless quota may have been held back.
    const tables = plan.tables.filter(({ name }) => first.holds.has(name));
    const { holds } = tables.length > 0 ? await this.#tables.put(deadlines, { tables, owner, generation }) : first;
    if (await this.#awaitModeChanges(deadlines, plan)) status = await this.#untilReady(deadlines, plan, tableCount);
    status = (await this.#changeClientChecks(deadlines, plan)) ?? status;
    const keptPasswords = await deadlines.untilAccepted(() => this.#tables.listKeptPasswords(plan.tables));
    return { ...status, holds, unpromoted, keptPasswords };
  }

  /**
   * Returns the plan's quota changes that still wait for the user's confirmation.
   * It also resends those changes to the manager, so that the cluster's status keeps showing them.
   * @throws the manager's error, for example if a newer plan was applied meanwhile.
   */
  recheckHolds(plan: LocalPlan, planGeneration: number): Promise<QuotaHolds> {
    return this.#tables.recheckHolds({
      tables: plan.tables,
      owner: ownerOf(plan),
      generation: (this.#baseGeneration ?? 0) + planGeneration,
    });
  }

  /** Starts the plan's processes that are not running yet. */
  #startProcesses(plan: LocalPlan): void {
    const { supervisor, specify } = this.#deps;
    const running = supervisor.names();
    const starting = [...plan.nodes, ...plan.leaving].map(processOf).filter((name) => !running.includes(name));
    for (const name of starting) this.#checksClients.set(name, checksClients(plan));
    supervisor.ensure(specify(plan));
  }

  async #restart(plan: LocalPlan, ...nodes: readonly LocalNode[]): Promise<void> {
    await Promise.all(nodes.map((node) => this.#deps.supervisor.remove(processOf(node))));
    this.#startProcesses(plan);
  }

  #listBatches(
    deadlines: ApplyDeadlines,
    plan: LocalPlan,
    due: readonly LocalNode[],
  ): AsyncIterable<readonly LocalNode[]> {
    const { manager } = this.#deps;
    return listBatches(due, plan.maxUnavailable ?? 1, {
      manager,
      report: (text) => deadlines.report(text),
      awaitSuccessors: ({ name }) => awaitSuccessors(name, deadlines, this.#deps),
      awaitHandOver: ({ name }, batch) => awaitHandOver({ name, batch }, deadlines, this.#deps),
    });
  }

  /**
   * Restarts the nodes in batches if client certificates were turned on or off, because that setting is a startup flag.
   * After each batch, it waits until the cluster is ready.
   * @returns the status after the last restart; undefined if no node was restarted.
   */
  async #changeClientChecks(deadlines: ApplyDeadlines, plan: LocalPlan): Promise<StatusReply | undefined> {
    let status: StatusReply | undefined;
    const isDue = (node: LocalNode) => this.#checksClients.get(processOf(node)) !== checksClients(plan);
    const due = [...plan.nodes, ...plan.leaving].filter(isDue);
    for await (const batch of this.#listBatches(deadlines, plan, due)) {
      deadlines.signal.throwIfAborted();
      await this.#restart(plan, ...batch);
      deadlines.begin();
      // Wait until each restarted node itself reports that it is ready.
      // The manager's status cannot be used yet, because for a moment it still shows the old process as ready.
      for (const node of batch) {
        while ((await this.#deps.askReadiness(node)) !== undefined)
          await deadlines.wait(`${node.name} restarts for spec.tls.clientCertificates`);
      }
      status = await this.#untilReady(deadlines, plan);
    }
    return status;
  }

  /**
   * Returns the progress of each node that converts its database from LevelDB, as a node of an old release does at its start.
   * A conversion extends `deadlines`, and so does the catching up after it.
   */
  async #describeConversions(deadlines: ApplyDeadlines, plan: LocalPlan, { nodes }: StatusReply): Promise<string[]> {
    if (nodes.ready >= nodes.desired) {
      if (deadlines.isConverting) deadlines.noteConversion();
      return [];
    }
    const { askConverting, askReadiness } = this.#deps;
    const describe = async (node: LocalNode) => {
      if (!(await askConverting(node))) return [];
      deadlines.noteConversion();
      return [`${node.name}: ${(await askReadiness(node)) ?? "converted"}`];
    };
    return (await Promise.all([...plan.nodes, ...plan.leaving].map(describe))).flat();
  }

  /**
   * Waits until no replica is moving, and the nodes that the plan no longer includes are removed. Returns the notes to print.
   * If a move is blocked, it calls `report` and keeps waiting, because the user may fix the cause without applying new manifests.
   * @throws only the abort signal's reason.
   */
  async settle(
    plan: LocalPlan,
    report: (moves: NonNullable<ClusterRecord["moves"]>) => void,
    signal: AbortSignal,
  ): Promise<string[]> {
    const { manager, clock } = this.#deps;
    const moveStall = new MoveStall(clock);
    let quietMs = 0;
    for (let answeredMs = clock.monotonicMs(); ; await delay(clock, MOVES_POLL_MS, signal)) {
      try {
        const isShrunk = await shrink(plan, this.#deps);
        const status = await manager.status();
        const { moves } = status;
        answeredMs = clock.monotonicMs();
        // Do not wait for moves that the user has cancelled. The exception is an unfinished scale-in, which cannot complete
        // without its moves.
        const matters = ({ reason }: { readonly reason: string }) => reason !== "Cancelled" || !isShrunk;
        const isMoved = moves !== undefined && isAtRest(moves) && !moves.obstacles.some(matters);
        const isQuiet = isShrunk && isMoved && (await this.#isInPlace(plan, moves));
        quietMs = isQuiet ? quietMs + MOVES_POLL_MS : 0;
        // A status that shows no moves may be up to REPLAN_MS old. So finish only if it has shown none for that long, or if
        // `manager.moves()` confirms it. That call makes the manager plan its moves again.
        if (isQuiet && (quietMs > REPLAN_MS || (await manager.moves()).count === 0)) return listNotes(status.findings);
        const rest = isShrunk ? "waiting for links and leaders" : LEAVING;
        const text = moves && !isMoved ? `moves: ${describeMoves(moves)}` : rest;
        report({ text, obstacle: moves && moveStall.explain(moves, matters) });
      } catch (error) {
        const isStalled = clock.monotonicMs() - answeredMs >= STALLED_MS;
        report({
          text: codeOf(error) === "NodeAlive" ? LEAVING : messageOf(error),
          obstacle: isStalled ? messageOf(error) : undefined,
        });
      }
    }
  }

  /**
   * Whether the placement of replicas and leaders is final, given that the manager reports no moves. It is not in two cases:
   * - A node is not yet reachable by its peers, so the manager has not planned any moves to it.
   * - The leaders of a `Together` table are still being handed over to one node. Hand-overs do not count as moves.
   */
  async #isInPlace(plan: LocalPlan, { isBalanced }: MoveSummary): Promise<boolean> {
    const members = await findMembers(plan, this.#deps);
    const unreached = new Set(members.flatMap(({ unreachablePeers }) => unreachablePeers));
    if (members.some(({ id }) => unreached.has(id))) return false;
    return !isBalanced || (await this.#deps.manager.tables()).every(({ isTogether }) => isTogether !== false);
  }

  /**
   * Restarts the nodes whose zone has changed, because a local node gets its zone from a startup flag.
   * It restarts one node at a time, and waits for the cluster to be ready before each restart.
   */
  async #changeZones(deadlines: ApplyDeadlines, plan: LocalPlan): Promise<void> {
    const findMisplaced = async () => {
      const members = await deadlines.untilAccepted(() => findMembers(plan, this.#deps));
      return plan.nodes.filter((node) => members.some(({ name, zone }) => name === node.name && zone !== node.zone));
    };
    for (const node of await findMisplaced()) {
      await this.#untilReady(deadlines, plan);
      deadlines.signal.throwIfAborted();
      if (!(await findMisplaced()).includes(node)) continue;
      await awaitSuccessors(node.name, deadlines, this.#deps);
      await awaitHandOver({ name: node.name }, deadlines, this.#deps);
      await this.#restart(plan, node);
      deadlines.begin();
      while ((await findMisplaced()).includes(node)) await deadlines.wait(`${node.name} restarts to change its zone`);
    }
  }

  /** Waits until the plan's tables have the mode and `readOnly` that they ask for. @returns whether it had to wait. */
  async #awaitModeChanges(deadlines: ApplyDeadlines, plan: LocalPlan): Promise<boolean> {
    const { manager } = this.#deps;
    const names = new Set(plan.tables.map(({ name }) => name));
    for (let hasWaited = false; ; hasWaited = true) {
      const tables = await deadlines.untilAccepted(() => manager.tables());
      const [change] = tables.flatMap((table) => (names.has(table.name) ? (describeModeChange(table) ?? []) : []));
      if (change === undefined) return hasWaited;
      const { moves, findings } = await deadlines.untilAccepted(() => manager.status());
      deadlines.noteCopies(moves?.progressedMs);
      await deadlines.wait([change, ...listNotes(findings)].join(" · "));
    }
  }

  #untilReady(deadlines: ApplyDeadlines, plan: LocalPlan, tableCount = 0): Promise<StatusReply> {
    return this.#untilStatus(deadlines, plan, (status) => isStarted(status) && status.tables.total >= tableCount);
  }

  async #untilStatus(
    deadlines: ApplyDeadlines,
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
        missing = [...(await this.#describeConversions(deadlines, plan, status)), describeProgress(status)].join(" · ");
        pauseMs = Math.min(MAX_POLL_MS, Math.max(POLL_MS, status.slots.total / SLOTS_PER_POLL_MS));
        deadlines.noteCopies(status.moves?.progressedMs);
        deadlines.count(
          status.nodes.ready + status.slots.withLeader + status.slots.total - status.slots.underReplicated,
        );
      } catch (error) {
        missing = messageOf(error);
        cause = error;
      }
      await deadlines.wait(missing, cause, pauseMs);
    }
  }
}

/**
 * Returns a progress message if a change of the table's mode or `readOnly` has not taken effect yet, and otherwise
 * undefined. The apply waits for such changes.
 * It must not wait for `readOnly` on a table that is still to be restored,
 * because the restore starts only after the apply has finished.
 */
function describeModeChange(table: KnownTable): string | undefined {
  const { name, readOnly, restore, nextMode } = table;
  if (nextMode !== undefined) return `table ${name} is changing to ${nextMode}`;
  if (readOnly === undefined || readOnly.state === "Enforced" || restore?.state === "restoring") return undefined;
  return `table ${name} is ${describeReadOnly(readOnly)}`;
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

/**
 * Whether the cluster has finished starting. That is the same as being ready, except that full disks are tolerated.
 * A cluster with full disks must be able to start, so that the user can delete keys or add nodes.
 */
function isStarted({ isReady, findings, isSettling, storeFault, nodes, tables, behind }: StatusReply): boolean {
  if (isReady || !hasWriteFault(findings) || isSettling || storeFault !== undefined) return isReady;
  const isApplied = behind === undefined || behind.config.length + behind.credentials.length === 0;
  return isApplied && nodes.ready >= nodes.desired && tables.ready === tables.total;
}

const LEAVING = "waiting for nodes to leave";

/** A one-line summary of the nodes, tables, slots and pending work. */
export function describeProgress(status: StatusReply): string {
  const { nodes, slots, tables } = status;
  const lines = listNotes(status.findings);
  const notes = lines.length > 0 ? ` · ${lines.join("; ")}` : "";
  const moves = status.moves && !isAtRest(status.moves) ? ` · moves: ${describeMoves(status.moves)}` : "";
  const inSync = slots.total - slots.underReplicated;
  return (
    `nodes ${nodes.ready}/${nodes.desired} ready · tables ${tables.ready}/${tables.total} ready · ` +
    `slots ${slots.withLeader}/${slots.total} with a leader, ${inSync}/${slots.total} in sync${moves}${notes}`
  );
}

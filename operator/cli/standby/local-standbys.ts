/**
 * Runs one replicator for each standby of a local cluster, until the standby is promoted or deleted.
 * While no manager answers, no replicator is started or stopped.
 */

import { isDeepStrictEqual } from "node:util";
import { type Clock, delay } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import { SerialQueue } from "../../../node/base/serial-queue.ts";
import type { TableReply } from "../../../node/meta/api/manager-api.ts";
import { ArchiveProcesses } from "../backup/archive-processes.ts";
import type { LocalStandby } from "../backup/backup-plan.ts";
import { replicatorProcessOf, specifyReplicator } from "../backup/backup-processes.ts";
import type { LocalPlan, LocalTable } from "../local/plan.ts";
import type { ClusterRecord, StateDirectory } from "../local/state-directory.ts";
import type { Supervisor } from "../local/supervisor.ts";
import { describeExpired, describeStandbyProgress, formatPromotion, StandbyStall } from "./standby-progress.ts";

type KnownTable = Pick<TableReply, "id" | "name" | "spec" | "standby">;
type KnownStandby = KnownTable & { readonly standby: NonNullable<TableReply["standby"]> };
type Wait = NonNullable<ClusterRecord["moves"]>;
type StandbyRecord = NonNullable<ClusterRecord["standbys"]>[number];

interface LocalStandbysDeps {
  readonly supervisor: Supervisor;
  readonly manager: { tables(): Promise<readonly KnownTable[]> };
  readonly state: StateDirectory;
  readonly clock: Clock;
  /** Returns the latest plan. */
  readonly plan: () => LocalPlan;
}

const POLL_MS = 250;

export class LocalStandbys {
  readonly #deps: LocalStandbysDeps;
  readonly #processes: ArchiveProcesses;
  /** The tables that are or were standbys, by name, as of the last `reconcile`. */
  #known: ReadonlyMap<string, KnownStandby> = new Map();
  readonly #reconciles = new SerialQueue();

  constructor(deps: LocalStandbysDeps) {
    this.#deps = deps;
    this.#processes = new ArchiveProcesses(deps);
  }

  /** False if `reconcile` would have nothing to do. */
  get isBusy(): boolean {
    const isOpen = ({ name, standby }: LocalTable): boolean => standby !== undefined && !this.isPromoted(name);
    return this.#processes.names.length > 0 || this.#deps.plan().tables.some(isOpen);
  }

  /** Clears the cached standbys. Called for each new plan, because a table may have been recreated under the same name. */
  forgetTables(): void {
    this.#known = new Map();
  }

  isPromoted(table: string): boolean {
    return this.#known.get(table)?.standby.state === "Promoted";
  }

  /** The status that `pika up` and `pika apply` print for each current or former standby. */
  get records(): StandbyRecord[] {
    const { plan, state } = this.#deps;
    return [...this.#known.values()].map((known) => {
      const table = plan().tables.find(({ name }) => name === known.name);
      const slots = known.standby.state === "Waiting" ? undefined : known.spec.slots;
      const hasShortfall = known.standby.shortfall && table?.standby?.plan.replicaOf?.promote && true;
      return { name: known.name, slots, lines: describeStandby(known, table, state), hasShortfall };
    });
  }

  /** Starts, restarts and stops replicators. Calls run one after the other. @throws the manager's error. */
  reconcile(): Promise<void> {
    return this.#reconciles.run(() => this.#reconcile());
  }

  async #reconcile(): Promise<void> {
    const { manager, state } = this.#deps;
    const standbys = (await manager.tables()).filter((one): one is KnownStandby => one.standby !== undefined);
    this.#known = new Map(standbys.map((one) => [one.name, one]));
    const plan = this.#deps.plan();
    const open = plan.tables.filter(({ name }) => this.#known.has(name) && !this.isPromoted(name));
    for (const process of this.#processes.names) {
      if (open.some(({ name }) => replicatorProcessOf(name) === process)) continue;
      await this.#processes.stop(process);
      state.removeDataOf(process);
    }
    for (const { name, standby } of open) {
      // Leave the replicator alone if the manifest has removed `replicaOf` or changed its source.
      // The manager refuses both changes, so the standby keeps its old source.
      const known = this.#known.get(name);
      if (standby === undefined || hasOtherSource(known, standby)) continue;
      // A process is restarted when its spec changes.
      // Include the table's id, so that recreating the table restarts its replicator.
      // The old process would keep following the source that it chose at its start.
      const spec = { ...specifyReplicator(plan, { name, standby }, state), tableId: known?.id };
      await this.#processes.run(spec);
    }
  }

  /**
   * Waits until every standby in the plan has copied its source, and every requested promotion has finished.
   * @throws only the abort signal's reason.
   */
  async settle(report: (wait: Wait) => void, signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    const stalls = new Map<string, StandbyStall>();
    const findWait = (): Wait | undefined => {
      const waits = this.#listPending().map(({ name, standby }) => {
        const stall = stalls.getOrInsertComputed(name, () => new StandbyStall(clock));
        const stuck = stall.observe(standby);
        const text = [`standby ${name}`, describeStandbyProgress(standby), standby.problem?.message ?? []].flat();
        return { text: text.join(": "), obstacle: stuck && `standby ${name}: ${stuck}` };
      });
      if (waits.length === 0) return undefined;
      const obstacle = waits.find((wait) => wait.obstacle)?.obstacle;
      return { text: waits.map(({ text }) => text).join(" · "), obstacle };
    };
    for (; this.isBusy; await delay(clock, POLL_MS, signal)) {
      const wait = await this.reconcile().then(findWait, (error: unknown): Wait => ({ text: messageOf(error) }));
      if (wait === undefined) return;
      report(wait);
    }
  }

  #listPending(): KnownStandby[] {
    return this.#deps.plan().tables.flatMap(({ name, standby }) => {
      const known = standby && this.#known.get(name);
      return known && ["Waiting", "Filling", "Promoting"].includes(known.standby.state) ? known : [];
    });
  }
}

function hasOtherSource(known: KnownStandby | undefined, { plan }: LocalStandby): boolean {
  const replicaOf = known?.spec.replicaOf;
  return replicaOf !== undefined && (replicaOf.url !== plan.replicaOf?.url || replicaOf.table !== plan.replicaOf.table);
}

/** Returns the status lines to print for a standby. `table` is undefined if the standby is not in the manifests. */
function describeStandby(known: KnownStandby, table: LocalTable | undefined, state: StateDirectory): string[] {
  const { name, spec, standby } = known;
  const wanted = table?.standby?.plan.replicaOf;
  const isPromoted = standby.state === "Promoted";
  if (wanted === undefined) {
    const text = `note: standby ${name} has no replicator while the manifests lack it, so it neither follows nor can be promoted`;
    return isPromoted ? [] : [text];
  }
  const lines = [`  standby: ${name} of table ${wanted.table} in ${wanted.url}: ${describeStandbyProgress(standby)}`];
  if (standby.state === "Waiting" || standby.state === "Filling") {
    const help = `${state.commandFor("status")} shows the progress. Log: ${state.logFile(replicatorProcessOf(name))}`;
    lines.push(`note: table ${name} refuses clients until it is filled; ${help}`);
  }
  if (standby.shortfall) lines.push(`warning: table ${name} may lack data: ${standby.shortfall.message}`);
  const expired = describeExpired(standby);
  if (expired) lines.push(`note: the promotion of table ${name} has ${expired}`);
  const stored = spec.replicaOf?.promote;
  if (stored ? !isDeepStrictEqual(stored, wanted.promote) : isPromoted) {
    const remedies = [
      ...(stored ? [`set spec.replicaOf.promote to ${formatPromotion(stored)}`] : []),
      ...(isPromoted ? ["remove spec.replicaOf"] : []),
    ];
    lines.push(`note: the promotion of table ${name} is not undone; in its manifest, ${remedies.join(", or ")}`);
  }
  return lines;
}

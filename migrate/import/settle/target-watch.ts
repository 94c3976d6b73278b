/**
 * Finds acknowledged writes that the target may have lost in a failover, a restart or a flush.
 *
 * The import's writes are grouped into numbered rounds, and each call of `check` starts a new one.
 * A check confirms the earlier rounds if the target's replicas have their writes, and its replication id or epoch is unchanged.
 * If that id or epoch has changed, all writes since the last confirmed round are in doubt, and must be copied again.
 *
 * Invariant: such a doubt is remembered until `takeDoubts` returns it, even if calls fail in between.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { interrupted } from "../../../operator/redis/link.ts";
import type { Server } from "../../../operator/redis/server.ts";
import type { ServerFacts } from "../../../operator/redis/survey.ts";
import type { TargetSyncs } from "../target-syncs.ts";
import type { KeyName, RecentNames } from "./recent-names.ts";
import { TargetMarkers } from "./target-markers.ts";
import { RedisReplicas, type ReplicaState, TableReplicas, type TargetReplicas } from "./target-replicas.ts";

export interface Doubts {
  readonly differing: readonly KeyName[];
  readonly resetReason: string | undefined;
  /** Whether any write may have been lost, including writes whose keys were not recorded. */
  readonly isDisturbed: boolean;
}

interface TargetWatchOptions {
  /** One connection for each database. The caller may append more between checks. */
  readonly servers: readonly Server[];
  /**
   * A separate connection for sending WAIT if the target is a table.
   * It must never write, or WAIT would cover only its own writes.
   */
  readonly observer: Server;
  readonly facts: ServerFacts;
  readonly salt: string;
  readonly syncs: Pick<TargetSyncs, "sync">;
}

const NONE = Number.POSITIVE_INFINITY;
/** A replica that lags for this long counts as down. The other replicas then suffice to confirm writes. */
const DOWN_REPLICA_MS = 10_000;

export class TargetWatch {
  /** True if a marker key has disappeared, which suggests a flush. The caller clears this flag if evictions explain it. */
  isEmptied = false;
  readonly #names: RecentNames;
  readonly #clock: Clock;
  readonly #options: TargetWatchOptions;
  readonly #markers: TargetMarkers;
  readonly #replicas: TargetReplicas;
  #last: Omit<ReplicaState, "copies"> | undefined;
  /**
   * How far the import's writes are known to be safe. Each call of `check` starts a new numbered round.
   * Writes from rounds before `#replicatedRound` are on the target's replicas, and survive a failover.
   * Writes from rounds before `#syncedRound` are on its leaders' disks, and survive a restart.
   */
  #replicatedRound = 0;
  #syncedRound = 0;
  /** Set while only some of the target's replicas confirm writes. It holds the first check that saw this, and its time. */
  #partial: { readonly round: number; readonly atMs: number } | undefined;
  #doubtedRound = NONE;
  /**
   * The round in which lost writes were last detected. The next `takeDoubts` returns the keys written since then too.
   * That is needed because the acknowledgement of a lost write can arrive after the loss was detected.
   */
  #lateRound = NONE;

  constructor(options: TargetWatchOptions, { names, clock }: { readonly names: RecentNames; readonly clock: Clock }) {
    const { observer, facts } = options;
    this.#names = names;
    this.#clock = clock;
    this.#options = options;
    this.#markers = new TargetMarkers(options, {
      onMissing: () => {
        this.isEmptied = true;
      },
      onRollback: (round) => this.#doubt(round),
    });
    this.#replicas = facts.product === "Pika cluster" ? new TableReplicas(observer, facts) : new RedisReplicas();
  }

  /**
   * Checks whether the target has lost writes, and starts a new round of writes. Call it once before the import's first write.
   * @param isFinal if true, makes the writes durable. It rejects with `Interrupted` if the target has replicas, but none has all writes.
   */
  async check(isFinal: boolean): Promise<void> {
    const round = ++this.#names.round;
    const markers = await this.#markers.advance(round);
    // Sync first, so that the history below shows any loss from before the sync.
    if (isFinal)
      await this.#options.syncs.sync(markers.map(({ server, key }) => ({ server, node: server.nodeOf(key) })));
    const { copies, leaders, ...state } = await this.#replicas.read(markers, isFinal);
    // Treat a broken connection like a failover, because another server may be answering now.
    const servers = [...this.#options.servers, this.#options.observer];
    const history = `${state.history} ${servers.reduce((sum, { interruptionCount }) => sum + interruptionCount, 0)}`;
    const last = this.#last ?? { history, leaders };
    this.#last = { history, leaders };
    if (history !== last.history) this.#doubt(leaders === last.leaders ? this.#confirmedRound : this.#replicatedRound);
    else this.#confirm(round, copies);
    this.#names.forgetBefore(Math.min(this.#confirmedRound, this.#doubtedRound, this.#lateRound));
    if (isFinal && copies === "lagging")
      throw interrupted("no replica of the target has confirmed the last writes: is one of its nodes down?");
  }

  /**
   * Returns the writes that the target may have lost, and forgets them. Call it after `check`.
   * The caller must copy the keys in `differing` again. If `resetReason` is set, it must copy all keys again.
   */
  takeDoubts(): Doubts {
    const { round } = this.#names;
    const isDisturbed = this.isEmptied || this.#doubtedRound !== NONE;
    const differing = this.isEmptied ? undefined : this.#names.listSince(Math.min(this.#doubtedRound, this.#lateRound));
    const reason = this.isEmptied
      ? "the target was flushed or replaced"
      : "the target has failed over or restarted, and may have lost more writes than the import remembers";
    // If the caller will copy all unconfirmed writes again, the earlier rounds need no more tracking, and count as replicated.
    // That is not always so. A marker key that was rolled back puts only the writes after its value in doubt.
    const coversUnconfirmed = differing === undefined || this.#doubtedRound <= this.#confirmedRound;
    this.isEmptied = false;
    this.#doubtedRound = NONE;
    this.#lateRound = isDisturbed && differing !== undefined ? round : NONE;
    if (coversUnconfirmed) {
      this.#replicatedRound = round;
      this.#partial = undefined;
    }
    return { differing: differing ?? [], resetReason: differing === undefined ? reason : undefined, isDisturbed };
  }

  removeMarkers(): Promise<void> {
    return this.#markers.remove();
  }

  get #confirmedRound(): number {
    return Math.max(this.#replicatedRound, this.#syncedRound);
  }

  #doubt(round: number): void {
    this.#doubtedRound = Math.min(this.#doubtedRound, round);
  }

  #confirm(round: number, copies: ReplicaState["copies"]): void {
    const atMs = this.#clock.monotonicMs();
    if (copies === "disk") this.#syncedRound = round;
    else if (copies === "allReplicas") {
      this.#replicatedRound = round;
      this.#partial = undefined;
    } else if (copies === "someReplicas") {
      this.#partial ??= { round, atMs };
      if (atMs - this.#partial.atMs < DOWN_REPLICA_MS) return;
      this.#replicatedRound = this.#partial.round;
      this.#partial = { round, atMs };
    }
  }
}

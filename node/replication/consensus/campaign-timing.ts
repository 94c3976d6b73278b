/**
 * Decides when a voter without a leader campaigns. The timing does not affect safety.
 * It avoids competing campaigns, and lets the voter win that can serve first.
 */

import type { NodeId } from "../../meta/ids.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import { countUnapplied } from "../replicas/replay-backlogs.ts";
import type { CampaignResult } from "./campaign.ts";
import type { Electorate, GroupName } from "./core/electorate.ts";
import type { GroupWorld } from "./group-world.ts";

/** The interval between the campaigns of successive voters, so that usually only one campaigns. */
const STAGGER_MS = 150;
/**
 * How long a voter still waits to campaign after its lease votes for the old leader have expired.
 * The other voters cannot vote until theirs have expired too, which may be slightly later.
 */
const BOUND_MARGIN_MS = 15;
/** The backoff after a lost campaign. The wait doubles each time, and jitter adds up to 100 %. */
const RETRY = { initialMs: 40, maxMs: 640 };
/** How long a voter does not campaign after it has promised its vote, or has yielded to another voter. */
const PATIENCE_MS = 1000;
const MAX_YIELDS = 3;
/**
 * A voter does not campaign while it has committed entries to apply. It checks that every `pollMs`.
 * The wait costs little, because it could not serve earlier. It is limited, because a leader replays large writes faster.
 */
const REPLAY_WAIT = { pollMs: 20, limitMs: 30_000 };
/** A restarted voter does not know which of its entries are committed. With this many unapplied ones, it campaigns last. */
const LONG_TAIL_ENTRIES = 10_000;

export class CampaignTiming {
  readonly #world: GroupWorld;
  readonly #name: GroupName;
  readonly #logs: readonly ReplicaLog[];
  /** `#leaderlessSinceMs` is when this voter lost its leader. It does not campaign before `#quietUntilMs`. Both are monotonic ms. */
  #leaderlessSinceMs: number | undefined;
  #quietUntilMs = 0;
  #lostCount = 0;
  #yieldCount = 0;

  constructor(world: GroupWorld, name: GroupName, logs: readonly ReplicaLog[]) {
    this.#world = world;
    this.#logs = logs;
    this.#name = name;
  }

  get mayYield(): boolean {
    return this.#yieldCount < MAX_YIELDS;
  }

  /**
   * Returns how many ms this voter must still wait before it campaigns.
   * @param boundUntilMs when its grants to the previous leader expire, in monotonic ms.
   */
  waitMs(electorate: Electorate, boundUntilMs: number): number {
    const { clock, self, dialled, announcements } = this.#world;
    const nowMs = clock.monotonicMs();
    this.#leaderlessSinceMs ??= nowMs;
    const before = electorate.voters.filter(
      ({ node }) => dialled.to(node) && announcements.isHeard(node) && this.comesBefore(electorate, node, self),
    );
    const freeMs = Math.max(this.#leaderlessSinceMs, boundUntilMs + BOUND_MARGIN_MS);
    // An unfit node campaigns after all others, unless a hand-over has named it.
    const isNamed = this.#successorOf(electorate) === self;
    const tailCount = this.#logs.reduce((sum, log) => sum + log.appendedIndex - log.applied.index, 0);
    const isLast = (this.#world.isUnfit?.() === true || tailCount >= LONG_TAIL_ENTRIES) && !isNamed;
    const rank = before.length + (isLast ? electorate.voters.length : 0);
    const waitMs = Math.max(freeMs + rank * STAGGER_MS, this.#quietUntilMs) - nowMs;
    if (waitMs > 0 || nowMs >= freeMs + REPLAY_WAIT.limitMs) return waitMs;
    // The successor of a hand-over has just applied its log. One of an earlier term may have fallen behind since.
    const { term } = announcements.endedOf(this.#name);
    if (isNamed && this.#logs.every((log) => log.term <= term)) return waitMs;
    return this.#logs.some((log) => countUnapplied(log) > 0) ? REPLAY_WAIT.pollMs : waitMs;
  }

  /**
   * Whether node `a` campaigns before node `b`. The successor of a hand-over is first.
   * The other voters follow in the topology's order.
   */
  comesBefore(electorate: Electorate, a: NodeId, b: NodeId): boolean {
    const { voters } = electorate;
    const first = this.#successorOf(electorate);
    const rankOf = (node: NodeId) => (node === first ? -1 : voters.findIndex((voter) => voter.node === node));
    return rankOf(a) < rankOf(b);
  }

  noteLeader(): void {
    this.#leaderlessSinceMs = undefined;
    this.#quietUntilMs = 0;
    this.#lostCount = 0;
    this.#yieldCount = 0;
  }

  noteVote(isBinding: boolean): void {
    this.#keepQuiet(isBinding ? PATIENCE_MS : STAGGER_MS);
  }

  noteDefeat(result: CampaignResult): void {
    const retryMs = Math.min(RETRY.maxMs, RETRY.initialMs * 2 ** this.#lostCount++) * (1 + this.#world.random());
    this.#keepQuiet(result === "yielded" ? PATIENCE_MS : retryMs);
    if (result === "yielded") this.#yieldCount++;
  }

  /** Delays this node's next campaign after it has stepped down, because the same problem could end its next term too. */
  noteStepDown(): void {
    this.#keepQuiet(PATIENCE_MS);
  }

  #successorOf({ voters }: Electorate): NodeId | undefined {
    const { successor } = this.#world.announcements.endedOf(this.#name);
    return voters.find(({ replicas }) => replicas[0] === successor)?.node;
  }

  #keepQuiet(ms: number): void {
    this.#quietUntilMs = this.#world.clock.monotonicMs() + ms;
  }
}

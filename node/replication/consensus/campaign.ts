/**
 * One attempt of a voter to become the leader of its group. It holds a trial vote, collects promises (binding votes), and fetches
 * the best logs. The trial is like Raft's pre-vote and binds no voter.
 * So a partitioned voter raises no term, and disturbs no leader when it returns.
 */

import { assert } from "../../base/assert.ts";
import type { NodeId, ReplicaId } from "../../meta/ids.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type { VoteAnswer, VoterLog } from "../../wire/replication/consensus.ts";
import type { Channel } from "../channel.ts";
import { findBestLogs, isWon, needsSnapshot, type Votes } from "./core/ballot.ts";
import { type Electorate, type GroupName, hasReplicas } from "./core/electorate.ts";
import type { GroupWorld } from "./group-world.ts";
import { gatherLogs } from "./log-gathering.ts";

/**
 * How long a candidate waits for the answers to each round.
 * Promises get longer, because each needs an fsync, which a busy disk delays.
 */
const TRIAL_MS = 500;
const PROMISES_MS = 3000;

export interface Candidacy {
  readonly name: GroupName;
  readonly logs: readonly ReplicaLog[];
  readonly electorate: Electorate;
  readonly term: number;
  /** Whether the candidate may leave the election to another voter if its own log is so far behind that it would need a snapshot. */
  readonly mayYield: boolean;
}

export type CampaignResult = "won" | "lost" | "yielded";

interface Round {
  readonly ballot: number;
  readonly votes: Map<NodeId, readonly VoterLog[]>;
  readonly awaited: Set<NodeId>;
  readonly end: () => void;
}

export class Campaign {
  readonly candidacy: Candidacy;
  /** The highest term in any voter's answer. The next campaign must use a higher one. */
  seenTerm = 0;
  /** Whether the trial vote is over, and the candidate asks for binding promises. */
  isBinding = false;
  readonly #world: GroupWorld;
  readonly #abort = new AbortController();
  #round: Round | undefined;

  constructor(world: GroupWorld, candidacy: Candidacy) {
    this.#world = world;
    this.candidacy = candidacy;
  }

  /**
   * Runs the campaign: a trial vote, a binding vote, and then the fetch of missing entries.
   * @param promise durably stores this node's binding vote for itself.
   * @throws if that vote cannot be stored, or a log cannot be read.
   */
  async run(promise: (term: number, vote: ReplicaId) => Promise<void>): Promise<CampaignResult> {
    const { self, counts, announcements } = this.#world;
    const { name, logs, term, mayYield } = this.candidacy;
    const { signal } = this.#abort;
    const trial = await this.#canvass(TRIAL_MS);
    if (trial === undefined || logs.some((log) => log.term >= term)) return "lost";
    if (mayYield && needsSnapshot(trial, self)) return "yielded";
    this.isBinding = true;
    const first = logs[0] as ReplicaLog;
    if (announcements.endedOf(name).successor !== first.replica) counts.electionCount++;
    await promise(term, first.replica);
    const votes = await this.#canvass(PROMISES_MS);
    if (votes === undefined) return "lost";
    const { voters } = this.candidacy.electorate;
    assert(2 * voters.filter(({ node }) => votes.has(node)).length > voters.length, "a majority of the voters elects");
    return (await gatherLogs(this.#world, { logs, best: findBestLogs(votes), term, signal })) ? "won" : "lost";
  }

  cancel(): void {
    this.#abort.abort();
    this.#round?.end();
  }

  take(channel: Channel, ballot: number, { term, logs }: VoteAnswer): void {
    const node = channel.peer as NodeId;
    const round = this.#round;
    const { electorate } = this.candidacy;
    if (round?.ballot !== ballot || !round.awaited.delete(node)) return;
    this.seenTerm = Math.max(this.seenTerm, term);
    const isVoter = electorate.voters.some((voter) => voter.node === node && hasReplicas(voter, logs));
    if (isVoter && this.#world.witness.trusts(channel)) round.votes.set(node, logs);
    if (this.#isWon(round.votes) || round.awaited.size === 0) round.end();
  }

  #isWon(votes: Votes): boolean {
    return isWon(this.candidacy.electorate, votes, this.#world.syncMark?.isSuspect);
  }

  /** Runs one round of voting. Returns the votes, or undefined if the round was lost or cancelled. */
  async #canvass(timeoutMs: number): Promise<Votes | undefined> {
    const { self, clock, dialled, announcements } = this.#world;
    const { name, logs, term, electorate } = this.candidacy;
    const { epoch, fingerprint } = electorate;
    if (this.#abort.signal.aborted) return undefined;
    const { promise, resolve } = Promise.withResolvers<void>();
    const votes = new Map([[self, logs.map(describeLog)]]);
    const round = { ballot: this.#world.newBallot(), votes, awaited: new Set<NodeId>(), end: resolve };
    const { replica } = logs[0] as ReplicaLog;
    const { isBinding } = this;
    const ask = { ...name, term, replica, isBinding, epoch, fingerprint, endedTerm: announcements.endedOf(name).term };
    for (const { node } of electorate.voters) {
      const channel = announcements.isHeard(node) ? dialled.to(node) : undefined;
      if (channel !== undefined) round.awaited.add(node);
      channel?.send("voteAsk", round.ballot, ask);
    }
    this.#round = round;
    const timer = clock.after(timeoutMs, resolve);
    if (round.awaited.size > 0) await promise;
    timer.cancel();
    this.#round = undefined;
    return this.#isWon(votes) && !this.#abort.signal.aborted ? votes : undefined;
  }
}

export function describeLog({ replica, firstIndex, commitIndex, last }: ReplicaLog): VoterLog {
  return { replica, firstIndex, commitIndex, last };
}

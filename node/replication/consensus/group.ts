/**
 * This node's part in one consensus group. The node leads the group, or follows the announced leader.
 * While it knows no leader, it votes and campaigns. A promise is a binding vote for a term.
 * Role changes are steps of one loop, so only one task works on the logs at a time. Only `#become` changes the role.
 *
 * Invariants, which are asserted
 * 1. The node promises each term at most once, and durably.
 *    It promises only while it follows no leader and its grants have expired.
 * 2. The node follows no leader whose term is lower than a term that it has seen.
 * 3. The node votes and leads by the topology on its disk. It refuses a candidate whose list of voters it knows to be outdated.
 * 4. A leader that steps down rolls its data back to the commit index.
 */

import { AssertionError, assert } from "../../base/assert.ts";
import { nextTurn, type Timer } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { NodeId, ReplicaId } from "../../meta/ids.ts";
import type { Topology } from "../../meta/topology/topology.ts";
import type { ReplicaLog } from "../../shard/replica/replica-log.ts";
import type { VoteAsk } from "../../wire/replication/consensus.ts";
import type { Channel } from "../channel.ts";
import type { WantedReplica } from "../core/replica-roles.ts";
import { Campaign, type CampaignResult, describeLog } from "./campaign.ts";
import { CampaignTiming } from "./campaign-timing.ts";
import { type Electorate, findElectorate, type GroupName, hasReplicas, isUnchanged } from "./core/electorate.ts";
import type { ElectedLeader } from "./elected-topology.ts";
import type { GroupWorld } from "./group-world.ts";
import { drain, prepareHandOver } from "./hand-over.ts";
import { LedGroup } from "./led-group.ts";
import { LEADERLESS, type Role } from "./role.ts";

/** The delay before a failed step is retried. */
const RETRY_MS = 500;

export interface GroupStart {
  readonly name: GroupName;
  /** This node's replicas of the group, in slot order. A learner may not have every slot. */
  readonly logs: readonly ReplicaLog[];
  /**
   * The earliest time at which the node may vote, in monotonic ms.
   * Until then, a leader may rely on lease votes from this node's previous process, or from a previous `Group` object.
   */
  readonly boundUntilMs: number;
}

interface Ask {
  readonly channel: Channel;
  readonly ballot: number;
  readonly ask: VoteAsk;
}

/**
 * A pending step-down of the leader. If `isPlanned` is set,
 * the leader first tries to commit its pending writes and send their replies.
 */
interface Ending {
  readonly reason: string;
  readonly isPlanned?: boolean;
  readonly successor?: ReplicaId;
}

export class Group {
  readonly name: GroupName;
  readonly logs: readonly ReplicaLog[];
  readonly #world: GroupWorld;
  readonly #first: ReplicaLog;
  readonly #timing: CampaignTiming;
  readonly #startBoundMs: number;
  #wanted: readonly WantedReplica[] = [];
  #electorate: Electorate | undefined;
  /** The topology that `#electorate` comes from. */
  #kept: Topology | undefined;
  #role = LEADERLESS;
  /**
   * The term of the last leader that this node followed, and when this node's lease votes for that leader expire.
   * Earlier leaders need no tracking, because a majority had stopped supporting them when it elected this one.
   */
  #bound = { term: 0, untilMs: Number.NEGATIVE_INFINITY };
  #campaigning: Promise<void> = Promise.resolve();
  #ending: Ending | undefined;
  #isHandingOver = false;
  readonly #asks: Ask[] = [];
  #seenTerm = 0;
  #outranked: string | undefined;
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;
  #isDue = false;
  #isStopped = false;

  constructor(world: GroupWorld, { name, logs, boundUntilMs }: GroupStart) {
    this.#world = world;
    this.name = name;
    this.logs = logs;
    this.#first = logs[0] as ReplicaLog;
    this.#timing = new CampaignTiming(world, name, logs);
    this.#startBoundMs = boundUntilMs;
  }

  get led(): LedGroup | undefined {
    return this.#role.kind === "leader" ? this.#role.led : undefined;
  }

  get campaign(): Campaign | undefined {
    return this.#role.kind === "candidate" ? this.#role.campaign : undefined;
  }

  /** Whether this node is a voter of the group and knows no leader. */
  get isLeaderless(): boolean {
    return this.#followed === undefined && this.led === undefined && this.#isVoter;
  }

  /** Updates the group's replica assignments from the newest topology. */
  useWanted(wanted: readonly WantedReplica[]): void {
    this.#wanted = wanted;
    this.led?.useFollowers(wanted);
  }

  /**
   * Reloads the group's voters. Call it when a new topology has been stored on this node's disk.
   * If this node leads the group, it counts majorities among the new voters from then on.
   */
  noteKept(): void {
    const { kept } = this.#world.manager;
    // Reuse the electorate if it is unchanged. An epoch changes few slots, and a node of a large cluster has hundreds of groups.
    const isSame = kept !== undefined && this.#kept !== undefined && isUnchanged(this.#kept, kept, this.name);
    const electorate = isSame
      ? this.#electorate && { ...this.#electorate, epoch: kept.epoch }
      : findElectorate(kept, this.name);
    // The table has become asynchronous, and keeps its leader. Leave the group as it is until `stop` ends it.
    if (electorate === undefined && this.#electorate?.mark === "leaving") return;
    this.#electorate = electorate;
    this.#kept = kept;
    if (isSame && this.#followed !== undefined && !this.#abstains) return;
    const { led } = this;
    // Adopt the new voters only if the topology shows no term above this leader's. Otherwise, step down.
    // A deposed leader's old acknowledgements could form a majority among a later term's voters, and so commit entries wrongly.
    if (electorate !== undefined && this.#isVoter && electorate.term <= (led?.term ?? 0))
      led?.useElectorate(electorate);
    else if (led !== undefined) {
      led.end(false);
      this.#ending = { reason: "the topology has a later term, or this replica does not vote any more" };
    }
    this.scheduleStep();
  }

  /**
   * Called when a replica reports that it has seen a term above this leader's, and so cannot follow.
   * The leader steps down to be elected in a still higher term.
   */
  noteOutranked(term: number): void {
    this.#seenTerm = Math.max(this.#seenTerm, term);
    if (this.led === undefined || this.led.term >= term) return;
    this.#ending ??= { reason: "a replica has seen a higher term", isPlanned: true, successor: this.#first.replica };
    this.scheduleStep();
  }

  noteRound(nowMs: number, detectionMs: number): void {
    this.led?.noteRound(nowMs, detectionMs);
    if (this.led !== undefined && this.#wanted[0]?.successor !== undefined) this.scheduleStep();
  }

  takeAsk(channel: Channel, ballot: number, ask: VoteAsk): void {
    // A node runs one campaign at a time, so its new request replaces its queued one.
    const older = this.#asks.findIndex((one) => one.channel.peer === channel.peer);
    if (older >= 0) this.#asks.splice(older, 1);
    this.#asks.push({ channel, ballot, ask });
    this.scheduleStep();
  }

  /** Schedules a step of the role loop. Call it whenever the group's role may have to change. */
  scheduleStep(): void {
    if (this.#isStopped) return;
    this.#isDue = true;
    this.#running ??= this.#run();
  }

  /**
   * Stops the group permanently. If this node is the leader, it steps down, unless `staysLeader` returns true.
   * @param staysLeader gets the leader's current term.
   * It returns true if the table has become asynchronous and keeps this node as its leader.
   */
  async stop(staysLeader: (term: number) => boolean): Promise<void> {
    this.#isStopped = true;
    await this.#running;
    this.#timer?.cancel();
    await this.#endCampaign();
    await this.#unfollow();
    const { led } = this;
    if (led === undefined) return;
    if (this.#ending !== undefined || !staysLeader(led.term)) {
      await this.#stepDown(led, this.#ending ?? { reason: "the replica stops", isPlanned: true });
      return;
    }
    await drain(this.#world, led);
    this.#release(led, this.#world.host.lease.isHeld);
    this.#world.announcements.announce({ ...this.name, term: led.term, hasEnded: true, successor: 0 });
  }

  get #followed(): ElectedLeader | undefined {
    return this.#role.kind === "follower" ? this.#role.leader : undefined;
  }

  /** The highest term that this node has promised, followed or logged in the group. */
  get #ownTerm(): number {
    return this.logs.reduce((highest, { term }) => Math.max(highest, term), 0);
  }

  /** The higher of `#ownTerm` and the term that the manager has recorded. */
  get #term(): number {
    return Math.max(this.#ownTerm, this.#electorate?.term ?? 0);
  }

  get #abstains(): boolean {
    return this.#world.abstentions.has(this.#first.replica);
  }

  get #isVoter(): boolean {
    const own = this.#electorate?.voters.find(({ node }) => node === this.#world.self);
    return own !== undefined && hasReplicas(own, this.logs) && !this.#abstains;
  }

  /**
   * The earliest time at which this node may vote in an election, in monotonic ms.
   * Until then, the old leader may rely on its lease votes.
   */
  get #boundUntilMs(): number {
    const { term, untilMs } = this.#bound;
    const isReleased = this.#world.announcements.endedOf(this.name).term >= term;
    return isReleased ? this.#startBoundMs : Math.max(untilMs, this.#startBoundMs);
  }

  #become(role: Role): void {
    assert((role === LEADERLESS) !== (this.#role === LEADERLESS), "a role ends before the next one begins");
    if (role.kind === "follower") {
      assert(role.leader.node !== this.#world.self, "a node does not follow itself");
      assert(role.leader.term >= this.#ownTerm, "a node follows no leader of a lower term than it has seen");
    } else if (role.kind === "candidate") {
      assert(this.#isVoter, "only a voter campaigns");
      assert(role.campaign.candidacy.electorate === this.#electorate, "a campaign counts the voters on the disk");
    } else if (role.kind === "leader") {
      const { promised } = this.#first;
      assert(this.#isVoter, "only a voter leads");
      assert(
        promised?.term === role.led.term && promised.vote === this.#first.replica,
        "a node leads only in the term that it has promised to itself",
      );
    }
    this.#role = role;
  }

  /**
   * Stores a promise, and resolves when it is durable. Only the first slot's log stores it.
   * That is enough, because the group's term is the highest term of its slots.
   */
  readonly #promise = async (term: number, vote: ReplicaId): Promise<void> => {
    assert(this.#followed === undefined && this.led === undefined, "a node promises only while it has no leader");
    assert(this.#world.clock.monotonicMs() >= this.#boundUntilMs, "a node promises only after its grants have run out");
    assert(term > this.#ownTerm, "a node promises a term once");
    await this.#first.promise(term, vote);
  };

  /** Logs an operating error. A failed assertion is rethrown and ends the process, because a retry could lose committed writes. */
  #report(error: unknown, text: string): void {
    if (error instanceof AssertionError) throw error;
    this.#world.logger.error({ ...this.name, reason: messageOf(error) }, text);
  }

  async #run(): Promise<void> {
    // Yield first, because the caller may be in the middle of changing state.
    await Promise.resolve();
    while (this.#isDue && !this.#isStopped) {
      this.#isDue = false;
      this.#timer?.cancel();
      try {
        await this.#step();
      } catch (error) {
        this.#report(error, "a replica could not change its role; retrying");
        this.#scheduleStepIn(RETRY_MS);
      }
    }
    this.#running = undefined;
  }

  async #step(): Promise<void> {
    if (this.led !== undefined) await this.#checkLeadership(this.led);
    const leader = this.led === undefined ? this.#findLeader() : undefined;
    const isOutdated = this.campaign?.candidacy.electorate.fingerprint !== this.#electorate?.fingerprint;
    if (this.campaign !== undefined && (leader !== undefined || isOutdated || !this.#isVoter)) {
      await this.#endCampaign();
      this.#isDue = true;
      return;
    }
    if (leader?.node !== this.#followed?.node || leader?.term !== this.#followed?.term) {
      await this.#unfollow();
      // This node's term may have risen while the previous stream was closing. Run another step in that case.
      if (leader !== undefined && leader.term < this.#ownTerm) this.#isDue = true;
      else if (leader !== undefined) await this.#follow(leader);
    }
    for (let next = this.#asks.shift(); next !== undefined; next = this.#asks.shift()) await this.#answer(next);
    if (this.isLeaderless && this.campaign === undefined && !this.#isStopped) this.#campaignWhenDue();
  }

  /** Returns the announced leader, if this node may follow it. A leader whose term is too low is sent one `outranked` message. */
  #findLeader(): ElectedLeader | undefined {
    const { announcements, dialled, self } = this.#world;
    const leader = announcements.leaderOf(this.name);
    if (leader === undefined) this.#outranked = undefined;
    if (leader === undefined || leader.node === self || this.#electorate === undefined || this.#abstains)
      return undefined;
    const term = this.#term;
    if (leader.term >= term) return leader;
    const reported = `${leader.node} ${leader.term} ${term}`;
    if (reported !== this.#outranked) dialled.to(leader.node)?.send("outranked", 0, { ...this.name, term });
    this.#outranked = reported;
    return undefined;
  }

  async #follow(leader: ElectedLeader): Promise<void> {
    this.#become({ kind: "follower", leader });
    this.#timing.noteLeader();
    for (const log of this.logs) log.becomeFollower(leader.term);
    const source = { node: leader.node, isFetch: false };
    await Promise.all(this.logs.map((log) => this.#world.follower.follow(log, leader.term, source)));
  }

  async #unfollow(): Promise<void> {
    const { follower, grants } = this.#world;
    const followed = this.#followed;
    if (followed === undefined) return;
    const stopped = this.logs.map(({ table, slot }) => follower.unfollow(table, slot));
    this.#bound = { term: followed.term, untilMs: grants.boundUntilMs(followed.node) };
    this.#become(LEADERLESS);
    await Promise.all(stopped);
  }

  async #answer({ channel, ballot, ask }: Ask): Promise<void> {
    const node = channel.peer as NodeId;
    if (this.campaign !== undefined && this.#mayPromise(channel, ask) && this.#givesWay(node, ask))
      await this.#endCampaign();
    let isGiven = this.campaign === undefined && this.#mayPromise(channel, ask);
    if (isGiven) this.#timing.noteVote(ask.isBinding);
    if (isGiven && ask.isBinding) {
      await this.#promise(ask.term, ask.replica as ReplicaId).catch((error: unknown) => {
        this.#report(error, "could not persist the vote for a new term");
        isGiven = false;
      });
    }
    channel.send("voteAnswer", ballot, {
      ...this.name,
      term: this.#term,
      logs: isGiven ? this.logs.map(describeLog) : [],
    });
  }

  /**
   * Whether this node may vote for the candidate. The node need not be a voter in its own topology, because the candidate may
   * know a newer one.
   */
  #mayPromise(channel: Channel, ask: VoteAsk): boolean {
    const { clock, dialled, witness } = this.#world;
    const electorate = this.#electorate;
    if (electorate === undefined || electorate.mark === "leaving" || this.#abstains) return false;
    if (this.led !== undefined || this.#followed !== undefined) return false;
    if (clock.monotonicMs() < this.#boundUntilMs || this.#isSuspectFormerLeader(electorate)) return false;
    if (electorate.epoch > ask.epoch && electorate.fingerprint !== ask.fingerprint) return false;
    // Refuse a candidate that this node cannot dial, because it could not follow that leader.
    if (dialled.to(channel.peer as NodeId) === undefined || !witness.trusts(channel)) return false;
    return ask.term > this.#term;
  }

  /**
   * Whether this node led the table while it was asynchronous, and may have lost log entries in a power cut.
   * Such a node votes only for itself in the table's first election.
   * Another candidate would take its vote as proof that no acknowledged write is missing (core/ballot.ts).
   */
  #isSuspectFormerLeader({ leader, term, minInSync, setMembers }: Electorate): boolean {
    const { self, syncMark } = this.#world;
    const hasPromised = minInSync > 0 || setMembers.length > 0;
    return hasPromised && leader === self && syncMark?.isSuspect === true && this.#first.last.term < term;
  }

  /**
   * Whether this node should abandon its own campaign, because `candidate` has asked for its vote.
   * It always does so for a binding vote.
   * For a trial vote, it does so only if its own campaign is also still a trial,
   * and `candidate` is earlier in the campaign order.
   */
  #givesWay(candidate: NodeId, ask: VoteAsk): boolean {
    if (ask.isBinding) return true;
    return (
      !this.campaign?.isBinding && this.#timing.comesBefore(this.#electorate as Electorate, candidate, this.#world.self)
    );
  }

  #campaignWhenDue(): void {
    const electorate = this.#electorate as Electorate;
    if (electorate.mark === "leaving") return;
    const waitMs = this.#timing.waitMs(electorate, this.#boundUntilMs);
    if (waitMs > 0) {
      this.#scheduleStepIn(waitMs);
      return;
    }
    const { name, logs } = this;
    const term = Math.max(this.#term, this.#seenTerm) + 1;
    const campaign = new Campaign(this.#world, { name, logs, electorate, term, mayYield: this.#timing.mayYield });
    this.#become({ kind: "candidate", campaign });
    const run = campaign.run(this.#promise).catch((error: unknown): CampaignResult => {
      this.#report(error, "a replica could not prepare to lead; retrying");
      return "yielded";
    });
    this.#campaigning = run.then((result) => this.#afterCampaign(campaign, result));
  }

  async #endCampaign(): Promise<void> {
    const { campaign } = this;
    if (campaign !== undefined) this.#become(LEADERLESS);
    campaign?.cancel();
    await this.#campaigning;
  }

  #afterCampaign(campaign: Campaign, result: CampaignResult): void {
    this.#seenTerm = Math.max(this.#seenTerm, campaign.seenTerm);
    if (this.campaign !== campaign) return;
    this.#become(LEADERLESS);
    const { term, electorate } = campaign.candidacy;
    const isValid = this.#isVoter && electorate.fingerprint === this.#electorate?.fingerprint && this.#term === term;
    if (result === "won" && isValid && !this.#isStopped) this.#lead(term);
    else this.#timing.noteDefeat(result);
    this.scheduleStep();
  }

  #lead(term: number): void {
    const { announcements, counts, logger } = this.#world;
    const electorate = this.#electorate as Electorate;
    const onOver = (reason: string): void => {
      if (this.led === led) this.#ending = { reason };
      this.scheduleStep();
    };
    const led: LedGroup = new LedGroup(this.#world, { term, logs: this.logs, electorate, onOver });
    this.#become({ kind: "leader", led });
    this.#timing.noteLeader();
    counts.wonCount++;
    logger.debug({ ...this.name, term }, "elected as the leader");
    led.begin(this.#wanted).catch((error: unknown) => {
      this.#report(error, "a replica could not open its term; stepping down");
      onOver(messageOf(error));
    });
    announcements.announce({ ...this.name, term, hasEnded: false, successor: 0 });
  }

  async #checkLeadership(led: LedGroup): Promise<void> {
    const { announcements } = this.#world;
    // Step down if there is a newer term. Either its leader is announced now, or no leader is announced at all.
    // The second case arises when the newer term has already ended, which removes this node's older announcement too.
    if (announcements.leaderOf(this.name)?.term !== led.term || this.#term > led.term)
      this.#ending = { reason: "there is a newer term" };
    if (this.#ending !== undefined) await this.#stepDown(led, this.#ending);
    else if (!this.#isHandingOver && led.isOpen) void this.#handOver(led);
  }

  async #handOver(led: LedGroup): Promise<void> {
    const [wanted] = this.#wanted;
    const isRequested = wanted?.term === led.term && this.#electorate?.mark !== "leaving";
    const successor = this.#electorate?.voters.find(({ replicas }) => replicas[0] === wanted?.successor?.id);
    if (!isRequested || successor === undefined) return;
    this.#isHandingOver = true;
    const isPrepared = await prepareHandOver(this.#world, led, successor);
    this.#isHandingOver = false;
    if (!isPrepared || this.led !== led) return;
    this.#ending ??= { reason: "a hand-over", successor: successor.replicas[0] as ReplicaId };
    this.scheduleStep();
  }

  async #stepDown(led: LedGroup, { reason, isPlanned, successor }: Ending): Promise<void> {
    const { leader, announcements, counts, logger, notices, manager } = this.#world;
    if (isPlanned) await drain(this.#world, led);
    else {
      led.fence();
      // Wait one turn, because the current turn's entries may still commit and release their replies.
      await nextTurn();
    }
    notices.send();
    this.#release(led, false);
    for (const log of this.logs) {
      leader.unlead(log.table, log.slot);
      log.becomeFollower(log.term);
    }
    announcements.announce({ ...this.name, term: led.term, hasEnded: true, successor: successor ?? 0 });
    manager.heartbeatNow();
    logger.debug({ ...this.name, term: led.term, reason }, "stepped down as the leader");
    if (successor === undefined) {
      counts.stepDownCount++;
      this.#timing.noteStepDown();
    }
    await Promise.all(this.logs.map((log) => log.forgetUncommitted()));
    assert(
      this.logs.every(({ applied, commitIndex }) => applied.index <= commitIndex),
      "a former leader's data hold only committed entries",
    );
  }

  #release(led: LedGroup, isKept: boolean): void {
    assert(this.led === led, "only the present term is ended");
    this.#become(LEADERLESS);
    this.#ending = undefined;
    led.end(isKept);
  }

  #scheduleStepIn(ms: number): void {
    this.#timer?.cancel();
    this.#timer = this.#world.clock.after(Math.ceil(ms), () => this.scheduleStep());
  }
}

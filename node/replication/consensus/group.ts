/**
 * This node's part in one group: it follows the leader that it hears, votes and campaigns while it hears none, or leads.
 * All changes of its role are steps of one loop, so only one thing works on its logs at a time. Only `#become` changes the role.
 *
 * Invariants, which are asserted
 * 1. It promises a term once, durably, and only while it follows nobody and no grant of it lasts.
 * 2. It follows no leader of a lower term than it has seen.
 * 3. It votes and leads by the topology on its disk, and refuses a candidate whose voters it knows to be outdated.
 * 4. A leader that steps down takes its data back to the commit index.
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

/** After a step that has failed. */
const RETRY_MS = 500;

export interface GroupStart {
  readonly name: GroupName;
  /** This node's replicas, by slot. A learner may not have all. */
  readonly logs: readonly ReplicaLog[];
  /** An earlier process or group may have given grants that last until then, monotonic ms. */
  readonly boundUntilMs: number;
}

interface Ask {
  readonly channel: Channel;
  readonly ballot: number;
  readonly ask: VoteAsk;
}

/** Why the leader is to step down. A planned end waits for the replies that are held. */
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
  /** Its grants to the leader that it followed last. A majority has voted since those to earlier ones. */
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
    this.#timing = new CampaignTiming(world, name);
    this.#startBoundMs = boundUntilMs;
  }

  get led(): LedGroup | undefined {
    return this.#role.kind === "leader" ? this.#role.led : undefined;
  }

  get campaign(): Campaign | undefined {
    return this.#role.kind === "candidate" ? this.#role.campaign : undefined;
  }

  /** It votes, and knows no leader. */
  get isLeaderless(): boolean {
    return this.#followed === undefined && this.led === undefined && this.#isVoter;
  }

  /** Takes the newest topology's replicas of its slots. */
  useWanted(wanted: readonly WantedReplica[]): void {
    this.#wanted = wanted;
    this.led?.useFollowers(wanted);
  }

  /** The topology on the disk has changed. A leader counts the new voters from this call on. */
  noteKept(): void {
    const { kept } = this.#world.manager;
    // An epoch changes few slots, and a node of a large cluster has hundreds of groups.
    const isSame = kept !== undefined && this.#kept !== undefined && isUnchanged(this.#kept, kept, this.name);
    const electorate = isSame
      ? this.#electorate && { ...this.#electorate, epoch: kept.epoch }
      : findElectorate(kept, this.name);
    // A table that becomes asynchronous keeps its leader, and is ended by `stop`.
    if (electorate === undefined && this.#electorate?.mark === "leaving") return;
    this.#electorate = electorate;
    this.#kept = kept;
    if (isSame && this.#followed !== undefined && !this.#abstains) return;
    const { led } = this;
    // The voters of a later term could turn old acknowledgements into a majority.
    if (electorate !== undefined && this.#isVoter && electorate.term <= (led?.term ?? 0))
      led?.useElectorate(electorate);
    else if (led !== undefined) {
      led.end(false);
      this.#ending = { reason: "the topology has a later term, or this replica does not vote any more" };
    }
    this.look();
  }

  /** A replica has seen a higher term, and cannot follow until there is a leader in a still higher one. */
  noteOutranked(term: number): void {
    this.#seenTerm = Math.max(this.#seenTerm, term);
    if (this.led === undefined || this.led.term >= term) return;
    this.#ending ??= { reason: "a replica has seen a higher term", isPlanned: true, successor: this.#first.replica };
    this.look();
  }

  noteRound(nowMs: number, detectionMs: number): void {
    this.led?.noteRound(nowMs, detectionMs);
    if (this.led !== undefined && this.#wanted[0]?.successor !== undefined) this.look();
  }

  takeAsk(channel: Channel, ballot: number, ask: VoteAsk): void {
    // A node has one campaign at a time.
    const older = this.#asks.findIndex((one) => one.channel.peer === channel.peer);
    if (older >= 0) this.#asks.splice(older, 1);
    this.#asks.push({ channel, ballot, ask });
    this.look();
  }

  /** Something may have changed. */
  look(): void {
    if (this.#isStopped) return;
    this.#isDue = true;
    this.#running ??= this.#run();
  }

  /** Ends for good. @param staysLeader whether the leader of this term goes on, in an asynchronous table. */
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

  /** The highest that it has promised, followed or logged. */
  get #ownTerm(): number {
    return this.logs.reduce((highest, { term }) => Math.max(highest, term), 0);
  }

  /** The same, or the one that the manager has recorded. */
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

  /** Monotonic ms. */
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

  /** One promise stands for all slots, since the group's term is the highest of theirs. Resolves when it is durable. */
  readonly #promise = async (term: number, vote: ReplicaId): Promise<void> => {
    assert(this.#followed === undefined && this.led === undefined, "a node promises only while it has no leader");
    assert(this.#world.clock.monotonicMs() >= this.#boundUntilMs, "a node promises only after its grants have run out");
    assert(term > this.#ownTerm, "a node promises a term once");
    await this.#first.promise(term, vote);
  };

  /** Logs an operating error. A broken invariant is thrown on and ends the process, since a retry could lose committed writes. */
  #report(error: unknown, text: string): void {
    if (error instanceof AssertionError) throw error;
    this.#world.logger.error({ ...this.name, reason: messageOf(error) }, text);
  }

  async #run(): Promise<void> {
    // Not within the caller, which may be in the middle of a change.
    await Promise.resolve();
    while (this.#isDue && !this.#isStopped) {
      this.#isDue = false;
      this.#timer?.cancel();
      try {
        await this.#step();
      } catch (error) {
        this.#report(error, "a replica could not change its role; retrying");
        this.#lookIn(RETRY_MS);
      }
    }
    this.#running = undefined;
  }

  async #step(): Promise<void> {
    if (this.led !== undefined) await this.#lookAtLeadership(this.led);
    const leader = this.led === undefined ? this.#findLeader() : undefined;
    const isOutdated = this.campaign?.candidacy.electorate.fingerprint !== this.#electorate?.fingerprint;
    if (this.campaign !== undefined && (leader !== undefined || isOutdated || !this.#isVoter)) {
      await this.#endCampaign();
      this.#isDue = true;
      return;
    }
    if (leader?.node !== this.#followed?.node || leader?.term !== this.#followed?.term) {
      await this.#unfollow();
      // The end of the last stream may have raised the term.
      if (leader !== undefined && leader.term < this.#ownTerm) this.#isDue = true;
      else if (leader !== undefined) await this.#follow(leader);
    }
    for (let next = this.#asks.shift(); next !== undefined; next = this.#asks.shift()) await this.#answer(next);
    if (this.isLeaderless && this.campaign === undefined && !this.#isStopped) this.#campaignWhenDue();
  }

  /** The leader that it may follow. One of a lower term gets one refusal. */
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

  /** Whether it counts itself a voter does not matter: the candidate may know a newer topology. */
  #mayPromise(channel: Channel, ask: VoteAsk): boolean {
    const { clock, dialled, witness } = this.#world;
    const electorate = this.#electorate;
    if (electorate === undefined || electorate.mark === "leaving" || this.#abstains) return false;
    if (this.led !== undefined || this.#followed !== undefined) return false;
    if (clock.monotonicMs() < this.#boundUntilMs || this.#isSuspectFormerLeader(electorate)) return false;
    if (electorate.epoch > ask.epoch && electorate.fingerprint !== ask.fingerprint) return false;
    // It could not follow a leader that it cannot dial.
    if (dialled.to(channel.peer as NodeId) === undefined || !witness.trusts(channel)) return false;
    return ask.term > this.#term;
  }

  /** Another candidate would take this node's log for complete, so only this node can win the first election (core/ballot.ts). */
  #isSuspectFormerLeader({ leader, term, minInSync }: Electorate): boolean {
    const { self, syncMark } = this.#world;
    return minInSync > 0 && leader === self && syncMark?.isSuspect === true && this.#first.last.term < term;
  }

  /** If two trials meet, that of the voter who comes first continues. */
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
      this.#lookIn(waitMs);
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
    this.look();
  }

  #lead(term: number): void {
    const { announcements, counts, logger } = this.#world;
    const electorate = this.#electorate as Electorate;
    const onOver = (reason: string): void => {
      if (this.led === led) this.#ending = { reason };
      this.look();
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

  async #lookAtLeadership(led: LedGroup): Promise<void> {
    const { announcements } = this.#world;
    // A newer term that has ended has taken this node's own announcement with it.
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
    this.look();
  }

  async #stepDown(led: LedGroup, { reason, isPlanned, successor }: Ending): Promise<void> {
    const { leader, announcements, counts, logger, notices, manager } = this.#world;
    if (isPlanned) await drain(this.#world, led);
    else {
      led.fence();
      // The replies of this turn may still be committed.
      await nextTurn();
    }
    notices.send();
    this.#release(led, false);
    for (const log of this.logs) {
      leader.unlead(log.table, log.slot);
      log.becomeFollower(log.term);
    }
    announcements.announce({ ...this.name, term: led.term, hasEnded: true, successor: successor ?? 0 });
    manager.hurry();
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

  #lookIn(ms: number): void {
    this.#timer?.cancel();
    this.#timer = this.#world.clock.after(Math.ceil(ms), () => this.look());
  }
}

/**
 * Wires up the components that take a command from a client or a peer to the replica that executes it. Client connections get
 * their lanes from `Calls`. Peer links use its `forwardingClient` and `forwardingServer`.
 * So `Calls` starts before the client server and the peer links, and stops after them.
 */

import type { Clock } from "../base/clock.ts";
import type { Service } from "../base/lifecycle.ts";
import type { Logger } from "../base/log.ts";
import { Prng } from "../base/prng.ts";
import { TimeAccount } from "../base/time/time-account.ts";
import { ScanCursors } from "../commands/keys/scan-cursors.ts";
import type { NodeId, TableId } from "../meta/ids.ts";
import { DEFAULT_WEIGHT } from "../meta/tables/table-priority.ts";
import type { TopologySource } from "../meta/topology/source.ts";
import type { WorkingMemory } from "../resp/working-memory.ts";
import type { Announcer } from "../shard/changes/announcer.ts";
import type { KeyChanges } from "../shard/changes/key-changes.ts";
import type { Executors } from "../shard/executor.ts";
import { readOnlyText } from "../shard/read-only-text.ts";
import type { Leadership } from "../shard/replica/leaderships.ts";
import { AbandonedCalls } from "./abandoned-calls.ts";
import { AbandonedReads } from "./abandoned-reads.ts";
import { BlockedCalls } from "./blocking/blocked.ts";
import { beginAlone, Lookouts } from "./blocking/lookouts.ts";
import { SocketPoll } from "./blocking/socket-poll.ts";
import { SpreadWait, type SpreadWaitDeps } from "./blocking/spread-wait.ts";
import { Bus } from "./bus.ts";
import type { CallWorld } from "./call-world.ts";
import { findDeposed } from "./core/takeovers.ts";
import { FollowerReads } from "./follower-reads.ts";
import { ForwardingClient } from "./forwarding/forwarding-client.ts";
import { ForwardingServer } from "./forwarding/forwarding-server.ts";
import { PeerRequests } from "./forwarding/peer-requests.ts";
import { Lane } from "./lane.ts";
import { LocalSlots } from "./local-slots.ts";
import { CursorPeers } from "./multi-slot/cursor-peers.ts";
import { Parts } from "./multi-slot/parts.ts";
import { ReplicaWaits, type WaitFollowers } from "./multi-slot/replica-waits.ts";
import { SplitCalls, type TableCommand } from "./multi-slot/split.ts";
import { Doubts } from "./receipts/doubts.ts";
import { ReceiptCalls } from "./receipts/receipt-calls.ts";
import { Senders } from "./receipts/senders.ts";
import { HeldReplies } from "./replies/held-replies.ts";
import { ReplyGate } from "./replies/reply-gate.ts";
import { Routes } from "./routes.ts";
import { Backlog } from "./scheduling/backlog.ts";
import { LoadWaits } from "./scheduling/load-waits.ts";
import { LongRuns } from "./scheduling/long-runs.ts";
import { Turn } from "./scheduling/turn.ts";
import { Scripting } from "./scripts/scripting.ts";
import type { SlotCall } from "./slot-call.ts";
import { Tables } from "./tables.ts";
import { WatchLimit } from "./watch-limit.ts";

export interface CallsDeps {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly log: Logger;
  readonly executors: Executors;
  readonly topology: TopologySource;
  readonly waitFollowers: WaitFollowers;
  /** Returns how many ms to delay the next write because the database is behind. */
  readonly writeDelayMs: () => number;
  /** The seed for randomness that may be predictable: RANDOMKEY's choice of a slot, SCAN cursors and the ids of senders. */
  readonly seed: number;
  /** Called when the work at the end of a turn throws. It must stop the node. */
  readonly fatal: (error: unknown) => void;
}

export class Calls implements Service {
  readonly tables = new Tables();
  readonly bus = new Bus();
  readonly sockets = new SocketPoll();
  readonly routes: Routes;
  readonly local: LocalSlots;
  readonly lease: Executors["lease"];
  readonly changes: KeyChanges;
  readonly turn: Turn;
  readonly account: TimeAccount;
  readonly backlog: Backlog;
  readonly blocked: BlockedCalls;
  readonly split: SplitCalls;
  readonly waits: ReplicaWaits;
  readonly receipts: ReceiptCalls;
  readonly doubts: Doubts;
  readonly forwardingClient: ForwardingClient;
  readonly followerReads: FollowerReads;
  readonly forwardingServer: ForwardingServer;
  readonly scripting: Scripting;
  readonly #held: HeldReplies;
  readonly #world: CallWorld;
  readonly #lookouts: Lookouts;
  readonly #deps: CallsDeps;
  #subscriptions: (() => void)[] = [];
  #isChangeDue = false;

  constructor(deps: CallsDeps) {
    const { self, clock, log, executors, writeDelayMs } = deps;
    const { memory } = executors;
    const routes = new Routes(self, clock);
    const held = new HeldReplies(clock, routes, executors.lease);
    const gate = new ReplyGate(held, executors, this.tables);
    const turn = new Turn(() => this.#append(), deps.fatal, { memory, gate });
    executors.endTurnsBy?.(() => turn.schedule());
    const { account = new TimeAccount(clock) } = executors;
    account.useForeground(turn);
    const backlog = new Backlog(turn, account, clock);
    const common = { clock, log, backlog, loadWaits: new LoadWaits() };
    const scripting = new Scripting({
      ...common,
      executors,
      account,
      routes,
      bus: this.bus,
      tables: this.tables,
      attempt: (call, pace, reply) => local.attempt(call, pace, reply),
      ask: (call) => this.ask(call),
    });
    const blocked = new BlockedCalls(clock, executors, scripting.holds);
    executors.serveBlockedBy?.(() => blocked.serve());
    const ofScripts = { holds: scripting.holds, scripts: scripting.runner };
    const localDeps = { self, clock, log, executors, turn, backlog, blocked, writeDelayMs, ...ofScripts };
    const local: LocalSlots = new LocalSlots(localDeps);
    const longRuns = new LongRuns({ ...common, memory, blocked, holds: scripting.holds, rests: account.rests });
    const nowMs = () => executors.lease.nowMs();
    const forwardingClient = new ForwardingClient(clock, turn, { onBroken: () => routes.brokenLinkCount++, nowMs });
    this.receipts = new ReceiptCalls({ routes, turn, executors });
    this.doubts = new Doubts({ routes, calls: this.receipts, nowMs, begin: (call) => beginAlone(world, call) });
    const world: CallWorld = {
      ...common,
      turn,
      routes,
      local,
      blocked,
      longRuns,
      scripting,
      forwardingClient,
      senders: new Senders(`${self} ${deps.seed} ${clock.wallMs()}`),
      doubts: this.doubts,
      watchLimit: new WatchLimit(this.tables, memory),
      memory,
      abandoned: new AbandonedCalls(),
      abandonedReads: new AbandonedReads(clock),
      sockets: this.sockets,
      writeDelayMs,
    };
    this.#deps = deps;
    this.#world = world;
    this.#lookouts = new Lookouts(world);
    this.scripting = scripting;
    this.routes = routes;
    this.local = local;
    this.lease = executors.lease;
    this.changes = executors.changes;
    this.turn = turn;
    this.account = account;
    this.backlog = backlog;
    this.blocked = blocked;
    this.forwardingClient = forwardingClient;
    this.#held = held;
    this.followerReads = new FollowerReads(world, executors);
    this.split = new SplitCalls(world, new Prng(deps.seed), this.#openCursors());
    this.waits = new ReplicaWaits(world, deps.waitFollowers);
    this.forwardingServer = new ForwardingServer({ world, tables: this.tables, requests: new PeerRequests(this) });
  }

  get memory(): WorkingMemory {
    return this.#world.memory;
  }

  async start(): Promise<void> {
    const { topology, executors } = this.#deps;
    this.#subscriptions = [topology.onChange(() => this.#takeTopology()), executors.onServing(() => this.noteRoles())];
    this.#takeTopology();
  }

  async stop(): Promise<void> {
    for (const forget of this.#subscriptions.splice(0)) forget();
    this.account.useForeground(undefined);
  }

  /** Sets the receiver of the messages that scripts and keyspace notifications publish. */
  useAnnouncer(announcer: Announcer): void {
    this.#deps.executors.useAnnouncer?.(announcer);
  }

  /** A lane for a client's connection. */
  newLane(): Lane {
    return new Lane(this.#world, "client");
  }

  /** Creates the wait for a blocking command, such as BLPOP or XREAD, whose keys are in slots that may have different leaders. */
  newSpreadWait(what: TableCommand, client: Pick<SpreadWaitDeps, "onWritten" | "hangUp">): SpreadWait {
    return new SpreadWait(what, { world: this.#world, lookouts: this.#lookouts, ...client });
  }

  /** Whether this node's replies in the table wait until their entries are committed. */
  awaitsCommits(table: TableId): boolean {
    return this.tables.get(table)?.isConsistent === true || this.local.isSynchronous(table);
  }

  /** Returns the group that commits the slot's entries, if this node leads the slot in a consistent or synchronous table. */
  leadershipOf(table: TableId, slot: number): Leadership | undefined {
    return this.#deps.executors.find(table, slot)?.leadership;
  }

  /** See `ScriptRuns.committingSlot`. */
  get committingSlot(): number {
    return this.#deps.executors.scriptRuns?.committingSlot ?? 0;
  }

  /** Runs a call on the node's own behalf, and returns its reply. */
  async ask(call: SlotCall): Promise<Buffer> {
    const [reply] = await new Parts(this.#world).ask([call]);
    return reply as Buffer;
  }

  /** Returns the number of records in a slot, including expired ones. Returns undefined unless this node serves the slot now. */
  countRecords(table: TableId, slot: number): number | undefined {
    return this.local.findServing(table, slot)?.recordCount;
  }

  /**
   * Call this when the set of slots that this node serves may have changed.
   * All waiting calls and held replies are then checked again. Changes that come together cause one check.
   */
  noteRoles(): void {
    if (this.#isChangeDue) return;
    this.#isChangeDue = true;
    queueMicrotask(() => {
      const { blocked, routes, loadWaits } = this.#world;
      this.#isChangeDue = false;
      // Reroute the blocked commands of slots that this node has lost.
      // Keep those of a slot that it still leads, and that only pauses briefly to start a new term.
      blocked.releaseMoved(({ table, slot }) => routes.willServe(table, slot));
      blocked.serve();
      routes.noteChange();
      loadWaits.releaseMoved(
        ({ table, slot }) =>
          routes.table?.peerOf(table.id, slot) !== undefined && !this.#deps.executors.find(table.id, slot)?.isServing,
      );
      this.#held.recheck();
      this.forwardingClient.wake();
    });
  }

  /**
   * Sets up the SCAN cursors. Their numbers should differ from those that the node issued before a restart.
   * The random seed has only 32 bits, so the current time is added to it.
   */
  #openCursors(): CursorPeers {
    const { self, seed, clock, executors } = this.#deps;
    const cursors = new ScanCursors(self, new Prng(seed).nextBelow(2 ** 48) + 1024 * Math.floor(clock.wallMs()));
    executors.scriptRuns?.useCursors(cursors);
    return new CursorPeers(cursors, this.bus, this.routes);
  }

  /**
   * Writes the turn's log entries, and returns the error text if that fails. The entries reach the followers' sockets before any
   * reply is sent, so killing the process loses almost no acknowledged writes.
   */
  #append(): string | undefined {
    const { clock, executors } = this.#deps;
    const { isContended } = this.account.shares;
    const fromMs = isContended ? clock.monotonicMs() : 0;
    const error = executors.endTurn();
    if (isContended) this.backlog.noteAppend(clock.monotonicMs() - fromMs);
    this.forwardingServer.flush();
    return error;
  }

  /**
   * Applies the tables' read-only and standby settings. This must be synchronous, because the managers take a topology on a
   * node's disk as proof that the node refuses writes.
   */
  #enforceReadOnly(): void {
    const tables = this.tables.all();
    const { executors } = this.#deps;
    for (const { id, isReadOnly, standby } of tables) {
      executors.setReadOnly?.(id, isReadOnly);
      executors.setStandby?.(id, standby);
    }
    if (tables.some(({ isReadOnly }) => isReadOnly))
      this.blocked.fail(({ table, isWrite }) => (isWrite && table.isReadOnly ? readOnlyText(table) : undefined));
  }

  #takeTopology(): void {
    const topology = this.#deps.topology.current();
    if (topology === undefined) return;
    this.tables.update(topology);
    this.#enforceReadOnly();
    this.account.keepTables((table) => topology.tables.has(table as TableId));
    for (const { id, weight } of this.tables.all()) this.account.shares.of(id).weight = weight / DEFAULT_WEIGHT;
    const deposed = this.routes.table === undefined ? undefined : findDeposed(this.routes.topology, topology);
    this.forwardingClient.apply(topology.leases, this.routes.update(topology));
    if (deposed !== undefined) this.forwardingClient.giveUpOn(deposed);
    // Force a turn, so that the next real one records the new epoch as its start. A reply that waits for the lease fails if its
    // slot was taken over since that recorded epoch. On an idle node, that epoch could otherwise be very old.
    if (this.routes.hasFailover) this.turn.schedule();
    this.noteRoles();
  }
}

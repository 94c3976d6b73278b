/**
 * Serves the requests that one peer forwards over its link. Each request becomes a call in a lane.
 * Each reply is sent after the turn that produced it.
 *
 * Invariants
 * 1. Each request is answered once, in any order. A request for an unknown table, or for a slot that this node does not lead,
 *    is refused and changes nothing. A request for a slot that this node is about to serve waits in its lane (routes.ts).
 * 2. The id of a watch can be used only on the link that made it, and by one EXEC.
 */

import type { Argv } from "../../base/argv.ts";
import { SharedLimit } from "../../base/shared-limit.ts";
import type { TableId } from "../../meta/ids.ts";
import type { PeerLink } from "../../peers/peer-link.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { isErrorReply } from "../../resp/reply-scan.ts";
import type { Forward } from "../../wire/forwarding/forward.ts";
import type { ForwardRun } from "../../wire/forwarding/forward-run.ts";
import type { LaneWatch } from "../../wire/forwarding/watch.ts";
import { sizeOfPieces } from "../../wire/pieces.ts";
import { protocolError } from "../../wire/protocol-error.ts";
import { BlockingCall } from "../blocking/blocking-call.ts";
import type { OfferedNode, PopClient } from "../blocking/offer.ts";
import type { CallWorld } from "../call-world.ts";
import type { OpenCall } from "../open-call.ts";
import { dependencyOf, NO_DEPENDENCY } from "../replies/dependencies.ts";
import { joined, type Reply, render, settledForPeer } from "../replies/replies.ts";
import {
  type CallTarget,
  isBlocking,
  LARGE_BYTES,
  LED_SLOTS,
  type SlotCall,
  type WatchCall,
  watchCall,
} from "../slot-call.ts";
import type { Tables, TableView } from "../tables.ts";
import { Watch } from "../watch.ts";
import { watchedBytesOf } from "../watch-limit.ts";
import { MAX_IN_FLIGHT } from "./forward-room.ts";
import { PeerLanes } from "./peer-lanes.ts";
import { RunReplies, sendForwardReply } from "./peer-replies.ts";
import type { PeerRequests, Requested } from "./peer-requests.ts";

/**
 * The most unfinished calls that this node accepts from one link. A correct peer stays below this, although its tables together
 * may somewhat exceed `MAX_IN_FLIGHT`.
 */
export const MAX_OPEN_CALLS = 2 * MAX_IN_FLIGHT;
/** The link is not read while the total weight of its open calls exceeds this. */
export const MAX_OPEN_BYTES = 64 * 1024 * 1024;
/** The most watches on one link: one for each client that the peer can have. Tables share this limit and `MAX_WATCHED_BYTES`. */
export const MAX_WATCHES = 65_536;
/**
 * The limit on the size of all keys watched over one link. It is twice one client's limit, because a client's old and new watches
 * exist side by side while they are merged.
 */
const MAX_WATCHED_BYTES = 64 * 1024 * 1024;
const MAX_WATCH_ID = 0xffffffff;

export interface AnsweredPeerDeps {
  readonly world: CallWorld;
  readonly tables: Tables;
  readonly requests: PeerRequests;
}

interface KeptWatch {
  readonly watch: Watch;
  readonly table: TableId;
  readonly sizeBytes: number;
}

export class AnsweredPeer implements OfferedNode {
  lateCount = 0;
  readonly lanes: PeerLanes;
  readonly #link: PeerLink;
  readonly #deps: AnsweredPeerDeps;
  /** The open calls that arrived in their own message and not in a run, by message id. The peer can cancel them by that id. */
  readonly #alone = new Map<number, OpenCall>();
  readonly #watches = new Map<number, KeptWatch>();
  readonly #watchCounts = new SharedLimit(MAX_WATCHES);
  readonly #watchedBytes = new SharedLimit(MAX_WATCHED_BYTES);
  #lastWatchId = 0;
  #openCount = 0;
  #openBytes = 0;
  #isRefusing = false;

  constructor(link: PeerLink, deps: AnsweredPeerDeps) {
    this.#link = link;
    this.#deps = deps;
    this.lanes = new PeerLanes(deps.world, link);
  }

  onRun(id: number, run: ForwardRun): void {
    this.#checkRoom(run.count);
    const { world, requests } = this.#deps;
    const { reply } = world.turn;
    const { protocol, tickets } = run;
    const table = this.#tableOf(run.table);
    const replies = new RunReplies({ link: this.#link, id, epoch: world.routes.epoch }, tickets !== undefined);
    reply.protocol = protocol;
    this.lanes.askedEpoch = run.epoch;
    // A command of this run may unblock a client. `isWriting` keeps that client's replies from landing between the run's replies
    // in the turn's buffer.
    world.turn.isWriting = true;
    for (let i = 0; i < run.count; i++) {
      const slot = run.slots[i] as number;
      const key = run.lanes[i] as number;
      const start = reply.length;
      const requested = table && requests.ofRun({ table, slot, protocol }, run.commands[i] as Argv);
      if (tickets !== undefined && typeof requested === "object") requested.ticket = tickets[i];
      const open = this.#call(key, requested, reply);
      if (open === undefined) {
        replies.add(i, start, reply.length);
        if (typeof requested === "object") world.turn.dependencies.add(start, reply.length, dependencyOf(requested));
      } else this.#await({ id, key }, open, replies.senderOf(i));
    }
    world.turn.isWriting = false;
    world.turn.join(replies);
  }

  onForward(id: number, forward: Forward): void {
    this.#checkAlone(id);
    const { world, requests } = this.#deps;
    const { protocol, scope, watchId } = forward;
    const slot = scope.slot === "leading" ? LED_SLOTS : scope.slot;
    const table = this.#tableOf(forward.table);
    const target = table && { table, slot, protocol };
    const kept = watchId === undefined ? undefined : this.takeWatch(watchId);
    const watch = kept ?? (target && this.#watchByMarks(target, forward));
    this.lanes.askedEpoch = forward.epoch;
    const requested = target && requests.ofForward(target, forward, watch);
    if (typeof requested === "object") requested.ticket = forward.ticket;
    this.#answerAlone({ id, key: forward.lane }, requested, (reply, hasBlocked) => {
      const link = this.#link;
      const { epoch } = world.routes;
      watch?.end();
      if (hasBlocked && reply.length === 0) link.send("forwardReply", id, { kind: "refused", epoch, hasBlocked: true });
      else sendForwardReply({ link, id, epoch }, reply, watch !== undefined);
    });
  }

  onCancel(id: number): void {
    this.#alone.get(id)?.cancel();
  }

  onPopAnswer(id: number, isWaiting: boolean): void {
    const open = this.#alone.get(id);
    if (!(open instanceof BlockingCall)) return;
    if (isWaiting) open.claim();
    else open.decline();
  }

  onUnexecutedAsk(): void {
    const ids = [...this.#alone].flatMap(([id, { call, state }]) =>
      call.ticket !== undefined && state !== "done" ? id : [],
    );
    this.#link.send("unexecuted", 0, { ids });
  }

  onLaneWatch(id: number, message: LaneWatch): void {
    this.#checkAlone(id);
    const link = this.#link;
    const call = this.#watchCallOf(message);
    if (call !== undefined && !this.#hasRoomFor(call)) {
      link.send("watchMade", id, { watchId: undefined });
      return;
    }
    // Register the watch now, so that its keys count against the limits while the call waits in its lane.
    const watchId = call && this.#keep(call);
    this.lanes.askedEpoch = message.epoch;
    this.#answerAlone({ id, key: message.lane }, call, (reply) => {
      if (reply.length > 0 && !isErrorReply(joined(reply)))
        link.send("watchMade", id, { watchId, mark: call?.watch.lastMark });
      else {
        if (watchId !== undefined) this.takeWatch(watchId)?.end();
        sendForwardReply({ link, id, epoch: this.#deps.world.routes.epoch }, reply, false);
      }
    });
  }

  /** Unregisters a watch and returns it, or undefined if the id is unknown. The caller must end the watch. */
  takeWatch(watchId: number): Watch | undefined {
    const kept = this.#watches.get(watchId);
    if (kept === undefined) return undefined;
    this.#watches.delete(watchId);
    this.#watchCounts.add(kept.table, -1);
    this.#watchedBytes.add(kept.table, -kept.sizeBytes);
    return kept.watch;
  }

  /** Refuses all calls that have not been executed yet, and all future requests. */
  refuseAll(): void {
    this.#isRefusing = true;
    this.lanes.cancel();
    for (const { watch } of this.#watches.values()) watch.end();
  }

  /** Returns the request's table, or undefined if the request must be refused. */
  #tableOf(id: number): TableView | undefined {
    return this.#isRefusing ? undefined : this.#deps.tables.get(id as TableId);
  }

  #checkRoom(count: number): void {
    if (this.#openCount + count > MAX_OPEN_CALLS) throw protocolError("more forwards than it may have in flight");
  }

  #checkAlone(id: number): void {
    if (this.#alone.has(id)) throw protocolError(`a second forward under the id ${id}`);
    this.#checkRoom(1);
  }

  /** Runs the call of message `id` in lane `key`. Passes the reply to `send` once it is safe to send. */
  #answerAlone(
    { id, key }: { id: number; key: number },
    requested: Requested,
    send: (reply: Reply, hasBlocked?: boolean) => void,
  ): void {
    const { turn } = this.#deps.world;
    let open: OpenCall | undefined;
    const bytes = render(this.#deps.world.memory, typeof requested === "object" ? requested.protocol : 2, (reply) => {
      open = this.#call(key, requested, reply);
    });
    if (open !== undefined) {
      this.#alone.set(id, open);
      this.#await({ id, key }, open, (reply) => {
        const answered = this.#alone.get(id);
        const hasBlocked = answered instanceof BlockingCall && answered.hasBlocked;
        this.#alone.delete(id);
        send(reply, hasBlocked);
      });
      return;
    }
    turn.noteReplyBeside(bytes.length);
    const dependency = typeof requested === "object" && bytes.length > 0 ? dependencyOf(requested) : NO_DEPENDENCY;
    const hasTicket = typeof requested === "object" && requested.ticket !== undefined;
    turn.whenSafe(dependency, (error) => send(bytes.length > 0 ? settledForPeer([bytes], error, hasTicket) : []));
  }

  /**
   * Runs a peer's request in the lane `key`. Returns the OpenCall if it must wait.
   * Otherwise writes its reply or error to `reply`, or nothing if the request is refused.
   */
  #call(key: number, requested: Requested, reply: ReplyWriter): OpenCall | undefined {
    const start = reply.length;
    const open = typeof requested === "object" ? this.lanes.call(key, requested, reply) : undefined;
    if (typeof requested === "string") reply.error(requested);
    if (open !== undefined) return open;
    this.lanes.noteAnswer(key, reply.length - start, false);
    if (reply.length === start && typeof requested === "object") this.#reportLaterTerm(requested);
    return undefined;
  }

  /** Lets a peer go on writing although it cannot get the topology with the slot's present term, as while the managers are down. */
  #reportLaterTerm(call: SlotCall): void {
    const term = this.#deps.world.local.findLaterTerm(call);
    if (term !== undefined) this.#link.send("laterTerm", 0, { table: call.table.id, slot: call.slot, term });
  }

  #popClientOf(id: number, { call }: OpenCall): PopClient | undefined {
    const link = this.#link;
    if (!call.isWrite || !isBlocking(call)) return undefined;
    return { node: this, isLocal: false, ask: () => link.send("popOffer", id, {}) };
  }

  #await({ id, key }: { id: number; key: number }, open: OpenCall, send: (reply: Reply) => void): void {
    const { call } = open;
    // The link is not read while its open calls exceed `MAX_OPEN_BYTES`. Tasks and blocking commands are not counted, because
    // they may wait forever. Nor are large calls, which the peer limits itself.
    const isCounted = call.kind !== "task" && !isBlocking(call) && call.weightBytes <= LARGE_BYTES;
    let weightBytes = isCounted ? call.weightBytes : 0;
    this.#countOpen(1, weightBytes);
    open.begin({
      popClient: this.#popClientOf(id, open),
      // Stop counting the call towards `MAX_OPEN_BYTES` as soon as it has run. Its reply may still wait for follower
      // acknowledgements, which arrive over this same link. They could not arrive while the limit keeps the link from being read.
      onExecuted: () => {
        this.#countOpen(0, -weightBytes);
        weightBytes = 0;
      },
      answer: (reply) => {
        send(reply);
        this.#countOpen(-1, -weightBytes);
        this.lanes.noteAnswer(key, sizeOfPieces(reply), reply.length > 1);
      },
    });
  }

  #countOpen(change: number, changeBytes: number): void {
    const wasFull = this.#openBytes > MAX_OPEN_BYTES;
    this.#openCount += change;
    this.#openBytes += changeBytes;
    if (this.#openBytes > MAX_OPEN_BYTES) this.#link.hold();
    // Defer `release`, because it delivers the link's next messages synchronously,
    // and the current message may still be in progress.
    else if (wasFull) queueMicrotask(() => this.#link.release());
  }

  /**
   * Builds the watch for a forwarded EXEC whose watch is not registered on this link. The keys are then checked against the log,
   * from the positions in `since`. If the EXEC has only an unknown `watchId`, the watch counts as broken.
   * Returns undefined for an EXEC without WATCH.
   */
  #watchByMarks(target: CallTarget, { watchId, since }: Forward): Watch | undefined {
    return watchId === undefined && since === undefined ? undefined : new Watch(this.#deps.world.routes, target, since);
  }

  /**
   * Returns the call for a watch message, or undefined if the request must be refused.
   * The keys are copied, so that the watch does not retain the message's whole frame.
   */
  #watchCallOf({ table: tableId, slot, keys }: LaneWatch): WatchCall | undefined {
    const table = this.#tableOf(tableId);
    if (table === undefined || slot >= table.slots) return undefined;
    const target = { table, slot, protocol: 2 as const };
    return watchCall(
      target,
      keys.map(({ database, key }) => ({ database, key: Buffer.from(key) })),
      new Watch(this.#deps.world.routes, target),
    );
  }

  #hasRoomFor({ table, keys }: WatchCall): boolean {
    return this.#watchCounts.hasRoom(table.id) && this.#watchedBytes.hasRoom(table.id, watchedBytesOf(keys));
  }

  /**
   * Stores a peer's watch, and returns the id by which the peer refers to it.
   * The watch counts towards this link's limits on watches and watched bytes.
   */
  #keep({ watch, table, keys }: WatchCall): number {
    const sizeBytes = watchedBytesOf(keys);
    do this.#lastWatchId = (this.#lastWatchId % MAX_WATCH_ID) + 1;
    while (this.#watches.has(this.#lastWatchId));
    this.#watches.set(this.#lastWatchId, { watch, table: table.id, sizeBytes });
    this.#watchCounts.add(table.id, 1);
    this.#watchedBytes.add(table.id, sizeBytes);
    return this.#lastWatchId;
  }
}

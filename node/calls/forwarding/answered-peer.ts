/**
 * What one peer asks over its link: each request becomes a call in its lane, and each reply goes back after its turn.
 *
 * Invariants
 * 1. A request is answered once, in any order. What this node does not lead, or of a table that it does not know, is
 *    refused: nothing was changed. What it is about to serve waits in its lane (routes.ts).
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
import type { LaneWatch, Watch as WatchMessage } from "../../wire/forwarding/watch.ts";
import { sizeOfPieces } from "../../wire/pieces.ts";
import { protocolError } from "../../wire/protocol-error.ts";
import { CLOSED_CLIENTS_VERSION } from "../../wire/protocol-version.ts";
import type { OfferedNode, PopClient } from "../blocking/offer.ts";
import type { CallWorld, OpenCall } from "../open-call.ts";
import { dependencyOf, NO_DEPENDENCY } from "../replies/dependencies.ts";
import { joined, type Reply, render, settledForPeer } from "../replies/replies.ts";
import { type CallTarget, isBlocking, LARGE_BYTES, LED_SLOTS, type WatchCall, watchCall } from "../slot-call.ts";
import type { Tables, TableView } from "../tables.ts";
import { Watch } from "../watch.ts";
import { watchedBytesOf } from "../watch-limit.ts";
import { MAX_IN_FLIGHT } from "./forward-room.ts";
import { laneKey, PeerLanes } from "./peer-lanes.ts";
import { RunReplies, sendForwardReply } from "./peer-replies.ts";
import type { PeerRequests, Requested } from "./peer-requests.ts";

/** The shares of all tables stay below this. A peer of protocol 3 does not count the calls that it has cancelled. */
export const MAX_OPEN_CALLS = 2 * MAX_IN_FLIGHT;
/** While the open calls weigh more, the link is not read. */
export const MAX_OPEN_BYTES = 64 * 1024 * 1024;
/** As many as the peer can have clients. Tables share this limit and the next. */
export const MAX_WATCHES = 65_536;
/** Twice what one client may watch, which it needs while its watches are merged. */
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
  /** Open calls that came alone and can be cancelled, by the id of their message. */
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
    const { protocol } = run;
    const table = this.#tableOf(run.table);
    const replies = new RunReplies({ link: this.#link, id, epoch: world.routes.epoch });
    reply.protocol = protocol;
    this.lanes.askedEpoch = run.epoch;
    // A command may end the wait of a blocked client, whose replies must not get between these.
    world.turn.isWriting = true;
    for (let i = 0; i < run.count; i++) {
      const slot = run.slots[i] as number;
      const key = laneKey(run.lanes?.[i], run.table, slot);
      const start = reply.length;
      const requested = table && requests.ofRun({ table, slot, protocol }, run.commands[i] as Argv);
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
    this.#answerAlone({ id, key: laneKey(forward.lane, forward.table, slot) }, requested, (reply, hasBlocked) => {
      const link = this.#link;
      const { epoch } = world.routes;
      watch?.end();
      if (hasBlocked && reply.length === 0 && link.version >= CLOSED_CLIENTS_VERSION)
        link.send("forwardReply", id, { kind: "refused", epoch, hasBlocked: true });
      else sendForwardReply({ link, id, epoch }, reply, watch !== undefined);
    });
  }

  onCancel(id: number): void {
    this.#alone.get(id)?.cancel();
  }

  onPopAnswer(id: number, isWaiting: boolean): void {
    const open = this.#alone.get(id);
    if (isWaiting) open?.claim();
    else open?.decline();
  }

  onWatch(id: number, message: WatchMessage): void {
    const call = this.#watchCallOf(message);
    const attempt = (reply: ReplyWriter) => call && this.#deps.world.local.attempt(call, AT_ONCE, reply);
    const isMade = call !== undefined && this.#hasRoomFor(call) && render(2, attempt).length > 0;
    this.#link.send("watchReply", id, { watchId: isMade ? this.#keep(call) : undefined });
  }

  onLaneWatch(id: number, message: LaneWatch): void {
    this.#checkAlone(id);
    const link = this.#link;
    const call = this.#watchCallOf(message);
    if (call !== undefined && !this.#hasRoomFor(call)) {
      link.send("watchMade", id, { watchId: undefined });
      return;
    }
    // It is kept from now on, so that its keys count while it waits in its lane.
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

  /** The caller must end the watch. */
  takeWatch(watchId: number): Watch | undefined {
    const kept = this.#watches.get(watchId);
    if (kept === undefined) return undefined;
    this.#watches.delete(watchId);
    this.#watchCounts.add(kept.table, -1);
    this.#watchedBytes.add(kept.table, -kept.sizeBytes);
    return kept.watch;
  }

  /** Hands back what is not executed yet, and all that comes from now on. */
  refuseAll(): void {
    this.#isRefusing = true;
    this.lanes.cancel();
    for (const { watch } of this.#watches.values()) watch.end();
  }

  /** Undefined where the request is to be refused. */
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

  /** Makes the call of the message `id` in the lane `key`, and gives its reply to `send` when that is safe. */
  #answerAlone(
    { id, key }: { id: number; key: number },
    requested: Requested,
    send: (reply: Reply, hasBlocked?: boolean) => void,
  ): void {
    const { turn } = this.#deps.world;
    let open: OpenCall | undefined;
    const bytes = render(typeof requested === "object" ? requested.protocol : 2, (reply) => {
      open = this.#call(key, requested, reply);
    });
    if (open !== undefined) {
      this.#alone.set(id, open);
      this.#await({ id, key }, open, (reply) => {
        const hasBlocked = this.#alone.get(id)?.hasBlocked;
        this.#alone.delete(id);
        send(reply, hasBlocked);
      });
      return;
    }
    turn.noteReplyBeside(bytes.length);
    const dependency = typeof requested === "object" && bytes.length > 0 ? dependencyOf(requested) : NO_DEPENDENCY;
    turn.whenSafe(dependency, (error) => send(bytes.length > 0 ? settledForPeer([bytes], error) : []));
  }

  /** As `Lane.call`. */
  #call(key: number, requested: Requested, reply: ReplyWriter): OpenCall | undefined {
    const start = reply.length;
    const open = typeof requested === "object" ? this.lanes.call(key, requested, reply) : undefined;
    if (typeof requested === "string") reply.error(requested);
    if (open === undefined) this.lanes.noteAnswer(key, reply.length - start, false);
    return open;
  }

  #popClientOf(id: number, { call }: OpenCall): PopClient | undefined {
    const link = this.#link;
    if (!call.isWrite || !isBlocking(call) || link.version < CLOSED_CLIENTS_VERSION) return undefined;
    return { node: this, isLocal: false, ask: () => link.send("popOffer", id, {}) };
  }

  #await({ id, key }: { id: number; key: number }, open: OpenCall, send: (reply: Reply) => void): void {
    const { call } = open;
    // A peer with lanes bounds its large calls itself. What may wait for ever must not keep the link from being read.
    const isCounted = call.kind !== "task" && !isBlocking(call) && (key < 0 || call.weightBytes <= LARGE_BYTES);
    let weightBytes = isCounted ? call.weightBytes : 0;
    this.#countOpen(1, weightBytes);
    open.begin({
      popClient: this.#popClientOf(id, open),
      // The acknowledgements that its reply may wait for come over this link, too.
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
    // The link hands over its next messages within `release`, and this one may not be through yet.
    else if (wasFull) queueMicrotask(() => this.#link.release());
  }

  /** The watch of an EXEC that this link does not keep. One that names an unknown id has no marks, so it is not intact. */
  #watchByMarks(target: CallTarget, { watchId, since }: Forward): Watch | undefined {
    return watchId === undefined && since === undefined ? undefined : new Watch(this.#deps.world.routes, target, since);
  }

  /** Undefined where the request is to be refused. The keys are copied, because a watch must not keep their whole frame. */
  #watchCallOf({ table: tableId, slot, keys }: WatchMessage): WatchCall | undefined {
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

  /** Gives the watch its id. */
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

const AT_ONCE = { takesTurns: false, cannotWait: true };

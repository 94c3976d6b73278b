/**
 * One TCP connection between two nodes: its handshake, its liveness and its limits (docs/formats/peer-wire.md).
 * The "dialer" is the side that connected, and the "acceptor" is the other side.
 * link-writer.ts decides what is written next, and link-reader.ts turns the input into messages.
 *
 * Invariants
 * 1. No message is sent or handled before the handshake is done. A protocol violation closes the link.
 * 2. Urgent, small and large messages each arrive in the order of sending. So do the bulk messages of one table.
 * 3. `onClose` is called exactly once, and is the last event.
 * 4. An acceptor stops reading while `maxQueuedBytes` of small messages wait to be sent. So a peer that reads no replies cannot
 *    send more requests. A dialer keeps reading, because otherwise the two sides could deadlock.
 * 5. A link does not time out while bytes arrive, while a full send buffer drains, or while this side has paused reading.
 *    A paused acceptor cannot see pings, so it sends pongs unasked. After sending a long message, a link allows a longer silence.
 * 6. A link does not time out while the peer reports that its main thread is blocked (busy-peers.ts).
 * 7. When the connection breaks, a dialer still handles the complete messages that have arrived, because they may hold the only
 *    copy of acknowledged writes. An acceptor drops such messages, because nobody waits for its replies any more.
 */

import { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { type Clock, every, type Timer } from "../base/clock.ts";
import { messageOf } from "../base/errors.ts";
import type { NodeId } from "../meta/ids.ts";
import type { ReceivedMessage } from "../wire/frame.ts";
import { type LinkRole, MESSAGES, type MessageName, type MessageOf } from "../wire/messages.ts";
import { type BulkShare, NO_TABLE } from "./bulk-queue.ts";
import type { Handshake, HandshakeStep } from "./core/handshake.ts";
import { LinkWindow, MIN_WINDOW_BYTES, SharedWindows } from "./core/link-window.ts";
import type { InboundTable } from "./inbound-table.ts";
import { LinkReader } from "./link-reader.ts";
import { LinkWriter, type MessageRow } from "./link-writer.ts";
import { ignoreWriteErrors } from "./write-errors.ts";

export interface PeerLinkLimits {
  /** The limit on queued bytes of small messages. At the limit, this side accepts no more work for the link. */
  readonly maxQueuedBytes: number;
  /** The limit on queued bytes from `sendLarge`. */
  readonly maxLargeQueuedBytes: number;
  /** The limit on queued bytes of bulk messages (logs and snapshots). Beyond it, a table that has almost nothing queued may add one. */
  readonly maxBulkQueuedBytes: number;
  /** Whether large and bulk messages wait for the flow-control window (core/link-window.ts). */
  readonly hasWindow: boolean;
  /** How often the dialer sends a ping. */
  readonly pingIntervalMs: number;
  /** The link is closed after this many ping intervals without a byte from the peer. */
  readonly maxSilentIntervals: number;
  /** How long a handshake may take, ms. */
  readonly handshakeMs: number;
}

/**
 * - `maxQueuedBytes` is one second of a busy link's traffic.
 * - `maxBulkQueuedBytes` is enough to keep a fast link busy for one turn.
 * - `maxSilentIntervals` amounts to five seconds, which is longer than any pause of a healthy node.
 */
export const DEFAULT_LINK_LIMITS: PeerLinkLimits = {
  maxQueuedBytes: 64 * 1024 * 1024,
  maxLargeQueuedBytes: 16 * 1024 * 1024,
  maxBulkQueuedBytes: 2 * 1024 * 1024,
  hasWindow: true,
  pingIntervalMs: 1000,
  maxSilentIntervals: 5,
  handshakeMs: 5000,
};

export interface PeerLinkEvents {
  onOpen?(link: PeerLink): void;
  onClose(link: PeerLink, reason: string): void;
  /** Called when `hasRoom`, `hasLargeRoom` or `hasBulkRoomFor` becomes true again after it has returned false. */
  onDrain?(link: PeerLink): void;
}

export interface PeerLinkOptions {
  readonly role: LinkRole;
  readonly socket: Socket;
  readonly handshake: Handshake;
  readonly inbound: InboundTable<PeerLink>;
  readonly limits: PeerLinkLimits;
  readonly events: PeerLinkEvents;
  readonly clock: Clock;
  /** Calls `run` once at the end of this turn, after the log write. Only then may replies leave the node. */
  readonly atTurnEnd: (run: () => void) => void;
  readonly explainsSilence?: ExplainsSilence | undefined;
  /** The totals of the node's links. If absent, the link counts as the only one. */
  readonly windows?: SharedWindows | undefined;
}

/** Resolves to true if the peer is alive and only too busy to answer. Never rejects. */
export type ExplainsSilence = (peer: NodeId, silentMs: number) => Promise<boolean>;

/** How long a closed link may take to flush its last output, such as the reason for a refusal. */
const FAREWELL_MS = 1000;
/**
 * Sending a long message extends the link's silence timeout by one ping interval per this many bytes.
 * The peer may process the whole message in one turn, and cannot answer meanwhile.
 */
const BYTES_AN_INTERVAL = 16 * 1024 * 1024;
/** After this many ping intervals of silence, the link starts to probe whether the peer is merely busy, once per interval. */
const PROBE_FROM_INTERVALS = 2;
const PEER_CLOSED = "the peer closed the connection";

/** The flow-control messages, which PeerLink handles itself on both ends of a link. */
export type OwnMessage = keyof typeof PeerLink.handlers;

export class PeerLink {
  static readonly handlers = {
    mark: (link: PeerLink, id: number): void => link.sendUrgent("markRead", id, {}),
    markRead: (link: PeerLink): void => {
      link.carriedBytes += link.#window.noteAnswer(link.#options.clock.monotonicMs());
      link.#scheduleFlush();
    },
  };

  readonly role: LinkRole;
  /**
   * The number of messages sent, as a measure of real traffic. Urgent messages and the StreamGrant exchange are not counted,
   * because an idle link carries them too.
   */
  workCount = 0;
  /** The number of bytes that have arrived, or that the peer has acknowledged. */
  carriedBytes = 0;
  readonly #options: PeerLinkOptions;
  readonly #socket: Socket;
  /**
   * Whether the socket uses TLS. Its writes never complete synchronously, so buffered output does not prove that the kernel's
   * send buffer is full.
   */
  readonly #isTls: boolean;
  readonly #reader: LinkReader;
  readonly #writer: LinkWriter;
  readonly #window: LinkWindow;
  #state: "handshake" | "open" | "closed" = "handshake";
  #peer: NodeId | undefined;
  #version = 0;
  #isFlushScheduled = false;
  #isHeld = false;
  /** Whether each queue has been reported as full to a caller. If so, `onDrain` must be called when it has room again. */
  #wasSmallFull = false;
  #wasLargeFull = false;
  /** The tables that have been refused room for bulk messages. */
  readonly #refusedTables = new Set<number>();
  #hasHeard = false;
  #needsPing = true;
  /** If the link was closed because its peer was silent, for how long at least. Otherwise 0. */
  timedOutMs = 0;
  #silentIntervals = 0;
  /** The number of silent intervals that do not count, because the peer reported that it was busy. */
  #excusedIntervals = 0;
  /**
   * Extends the link's silence timeout by this many ping intervals after a long message was sent.
   * It drops by one for each interval in which the peer is active and little is queued.
   */
  #extraIntervals = 0;
  /** Whether the kernel's send buffer is full. A later drain then proves that the peer is reading. */
  #isBlocked = false;
  #timer: Timer | undefined;
  #handshakeTimer: Timer | undefined;
  #handshakeSentMs = Number.NEGATIVE_INFINITY;
  readonly #flush = (): void => {
    this.#isFlushScheduled = false;
    this.#pump();
  };

  constructor(options: PeerLinkOptions) {
    this.role = options.role;
    this.#options = options;
    this.#socket = options.socket;
    this.#isTls = options.socket instanceof TLSSocket;
    this.#window = new LinkWindow(options.windows ?? new SharedWindows());
    this.#writer = new LinkWriter(options.socket, {
      window: this.#window,
      clock: options.clock,
      pumpAgain: () => this.#pump(),
    });
    this.#reader = new LinkReader(options.socket, options.clock, {
      isTaking: () => this.#state !== "closed" && !this.#isHeld && (this.role === "dialer" || this.hasRoom),
      takesPieces: (type) => options.inbound.takesPieces(type),
      take: (message) => this.#handle(message),
      onFault: (reason) => this.close(reason),
    });
  }

  /** The node at the other side; known once the link is open. */
  get peer(): NodeId | undefined {
    return this.#peer;
  }

  /** The protocol version that the handshake chose; 0 until the link is open. */
  get version(): number {
    return this.#version;
  }

  get isOpen(): boolean {
    return this.#state === "open";
  }

  /** Bytes that wait to be written. */
  get queuedBytes(): number {
    const writer = this.#writer;
    return writer.smallBytes + writer.largeBytes + writer.bulkBytes + this.#socket.writableLength;
  }

  /** Whether more small messages may be put on the link. Large ones and bulk do not count. */
  get hasRoom(): boolean {
    if (this.#writer.smallBytes < this.#options.limits.maxQueuedBytes) return true;
    this.#wasSmallFull = true;
    return false;
  }

  /** Whether more may be given to `sendLarge`. */
  get hasLargeRoom(): boolean {
    if (this.#writer.largeBytes < this.#options.limits.maxLargeQueuedBytes) return true;
    this.#wasLargeFull = true;
    return false;
  }

  /** Whether more bulk (logs, snapshots) may be given to `send`. */
  get hasBulkRoom(): boolean {
    return this.hasBulkRoomFor(NO_TABLE.table);
  }

  /** Whether more of the table's bulk may be given to `sendBulk`. */
  hasBulkRoomFor(table: number): boolean {
    if (this.#admitsBulk(table)) return true;
    this.#refusedTables.add(table);
    return false;
  }

  /** The present size of the flow-control window. */
  get windowBytes(): number {
    return this.#window.sizeBytes;
  }

  /** The present size of the parts in which large and bulk messages are written. */
  get partBytes(): number {
    return this.#window.partBytes;
  }

  /** Whether bulk messages (logs, snapshots) are queued, waiting for the flow-control window or for room in the socket. */
  get hasBulkWaiting(): boolean {
    return this.#writer.bulkBytes > 0;
  }

  /** Whether nothing large waits on the link, and one more part would be written at once. No event announces a change. */
  get hasSpareRoom(): boolean {
    const { bulkBytes, largeBytes } = this.#writer;
    if (bulkBytes + largeBytes > 0 || this.#socket.writableNeedDrain) return false;
    return this.#window.admitsPart(this.#options.clock.monotonicMs());
  }

  /** Begins the handshake on a connected socket. */
  start(): void {
    const { clock, limits, handshake } = this.#options;
    const socket = this.#socket;
    socket.setNoDelay(true);
    socket.on("data", (chunk: Buffer) => this.#received(chunk));
    socket.on("drain", () => this.#drained());
    socket.on("error", (error) => this.#broke(messageOf(error)));
    socket.on("close", () => this.#broke(PEER_CLOSED));
    if (this.role === "dialer" && socket instanceof Socket) {
      ignoreWriteErrors(socket);
      socket.on("end", () => this.#broke(PEER_CLOSED));
    }
    this.#handshakeTimer = clock.after(limits.handshakeMs, () => this.close("the handshake timed out"));
    this.#take(handshake.start());
  }

  /**
   * Queues a message, which is written at the end of the turn. Callers that can wait should check `hasRoom` first.
   * If the link is not open, the message is dropped. The caller learns of that through `onClose`.
   */
  send<N extends MessageName>(name: N, id: number, message: MessageOf<N>): void {
    if (this.#state !== "open") return;
    const writer = this.#writer;
    const bytesBefore = writer.smallBytes + writer.bulkBytes;
    if (name !== "streamGrantAsk" && name !== "streamGrant") this.workCount++;
    writer.add(MESSAGES[name] as MessageRow<unknown>, id, message);
    this.#sent(writer.smallBytes + writer.bulkBytes - bytesBefore);
  }

  /** Like `send`, for a bulk message of one table. It may overtake the bulk messages of other tables. */
  sendBulk<N extends MessageName>(
    share: BulkShare,
    { name, id, message }: { name: N; id: number; message: MessageOf<N> },
  ): void {
    this.#writer.share = share;
    this.send(name, id, message);
    this.#writer.share = NO_TABLE;
  }

  /**
   * Queues a large message whose payload is a list of buffers. The caller must not modify them afterwards, because writing can
   * take several turns.
   * - Later messages from `send` may overtake this one, unless they have the same name and id.
   * - This message overtakes no earlier message, except bulk messages (logs and snapshots).
   */
  sendLarge(name: MessageName, id: number, pieces: readonly Buffer[]): void {
    if (this.#state !== "open") return;
    const bytesBefore = this.#writer.largeBytes;
    this.workCount++;
    this.#writer.addLarge(MESSAGES[name].type, id, pieces);
    this.#sent(this.#writer.largeBytes - bytesBefore);
  }

  /** Like `send`, but goes ahead of all other queues. It is for pings, heartbeats and their replies. */
  sendUrgent<N extends MessageName>(name: N, id: number, message: MessageOf<N>): void {
    if (this.#state !== "open") return;
    this.#writer.addUrgent(MESSAGES[name] as MessageRow<unknown>, id, message);
    this.#scheduleFlush();
  }

  /**
   * Skips the ping of the current interval. Call it after sending an urgent message that the peer answers at once, because that
   * answer proves liveness just as well.
   */
  skipPing(): void {
    this.#needsPing = false;
  }

  /** Calls `run` once, at the end of this turn. */
  atTurnEnd(run: () => void): void {
    this.#options.atTurnEnd(run);
  }

  /** Writes the queued messages now. Call it after sending at the end of a turn, or they would wait for the next turn. */
  flush(): void {
    this.#pump();
  }

  /** Stops handling all incoming messages until `release`. The link does not time out meanwhile. */
  hold(): void {
    this.#isHeld = true;
    this.#scheduleFlush();
  }

  /** Resumes handling incoming messages after `hold`. */
  release(): void {
    if (!this.#isHeld) return;
    this.#isHeld = false;
    this.#reader.readOn();
  }

  /** Ends the link; what is queued is dropped. */
  close(reason: string): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    this.#timer?.cancel();
    this.#handshakeTimer?.cancel();
    this.#writer.clear();
    this.#window.close();
    this.#socket.destroySoon();
    this.#options.clock.after(FAREWELL_MS, () => this.#socket.destroy());
    this.#options.events.onClose(this, reason);
  }

  #broke(reason: string): void {
    if (this.role === "dialer" && this.#state === "open") this.#reader.readRest();
    this.close(reason);
  }

  #sent(sizeBytes: number): void {
    if (sizeBytes >= BYTES_AN_INTERVAL) {
      this.#extraIntervals = Math.max(this.#extraIntervals, Math.floor(sizeBytes / BYTES_AN_INTERVAL));
    }
    this.#scheduleFlush();
  }

  #scheduleFlush(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    this.#options.atTurnEnd(this.#flush);
  }

  #pump(): void {
    if (this.#state === "closed") return;
    // Skip flow control while `hold` is in effect. A held link reads no acknowledgements, so the window would stay full.
    // That could deadlock, because `release` may be waiting for this output to be sent.
    this.#writer.pump(this.#isHeld || !this.#options.limits.hasWindow);
    if (!this.#isTls) this.#isBlocked = this.#socket.writableLength > 0;
    if (this.#wasSmallFull || this.#wasLargeFull || this.#refusedTables.size > 0) this.#notifyOfRoom();
  }

  #drained(): void {
    if (this.#isBlocked) this.#hasHeard = true;
    if (this.#isTls) this.#isBlocked = false;
    this.#pump();
  }

  /** On a narrow link, a table may queue only one window, so that its queue is short in time too. */
  #admitsBulk(table: number): boolean {
    const { maxBulkQueuedBytes } = this.#options.limits;
    const { bulkBytes } = this.#writer;
    if (bulkBytes === 0) return true;
    const ownBytes = this.#writer.bulkBytesOf(table);
    if (bulkBytes >= maxBulkQueuedBytes) return ownBytes < Math.min(MIN_WINDOW_BYTES, maxBulkQueuedBytes);
    return !this.#window.isNarrow || ownBytes < this.#window.sizeBytes;
  }

  #notifyOfRoom(): void {
    const hasSmall = this.#wasSmallFull && this.hasRoom;
    const hasLarge = this.#wasLargeFull && this.hasLargeRoom;
    const hasBulk = this.#refusedTables.values().some((table) => this.#admitsBulk(table));
    if (hasSmall) this.#wasSmallFull = false;
    if (hasLarge) this.#wasLargeFull = false;
    if (hasBulk) this.#refusedTables.clear();
    if (hasSmall || hasLarge || hasBulk) this.#options.events.onDrain?.(this);
    if (hasSmall) this.#reader.readOn();
  }

  #received(chunk: Buffer): void {
    this.#hasHeard = true;
    this.carriedBytes += chunk.length;
    if (this.#state !== "closed") this.#reader.push(chunk);
  }

  #handle(message: ReceivedMessage): void {
    const { inbound, handshake } = this.#options;
    if (this.#state === "open") inbound.dispatch(this, message);
    else this.#take(handshake.receive(message.type, Buffer.from(message.buf.subarray(message.start, message.end))));
  }

  #take(steps: readonly HandshakeStep[]): void {
    const nowMs = this.#options.clock.monotonicMs();
    this.#window.noteHandshake(nowMs - this.#handshakeSentMs);
    for (const step of steps) {
      if (step.kind === "send") this.#handshakeSentMs = nowMs;
      if (step.kind === "send") this.#writer.writeHandshake(step.type, step.payload);
      else if (step.kind === "open") this.#opened(step.peer, step.version);
      else this.close(step.text);
    }
  }

  #opened(peer: NodeId, version: number): void {
    this.#state = "open";
    this.#peer = peer;
    this.#version = version;
    this.#reader.open();
    this.#handshakeTimer?.cancel();
    this.#timer = every(this.#options.clock, this.#options.limits.pingIntervalMs, () => this.#tick());
    this.#options.events.onOpen?.(this);
  }

  /**
   * Checks liveness and sends pings. It counts intervals instead of elapsed time, so that a long pause of this node is not blamed
   * on the peer.
   */
  #tick(): void {
    // Do not time out while this side has paused reading, because it could not hear the peer.
    // The exception is an acceptor that paused because its own send queue is full. Its peer is not reading, and may be dead.
    const isNotListening = this.#reader.isPaused && (this.role === "dialer" || this.hasRoom);
    if (this.#hasHeard || isNotListening) {
      this.#silentIntervals = 0;
      this.#excusedIntervals = 0;
      if (this.queuedBytes < BYTES_AN_INTERVAL && this.#extraIntervals > 0) this.#extraIntervals--;
    } else this.#silentIntervals++;
    this.#hasHeard = false;
    // Sample whether a TLS socket's send buffer is full here, instead of after each write.
    // TLS briefly queues every write, so the socket would always look full then.
    if (this.#isTls) this.#isBlocked = this.#socket.writableNeedDrain;
    const allowedIntervals = this.#options.limits.maxSilentIntervals + this.#extraIntervals + this.#excusedIntervals;
    if (this.#silentIntervals >= allowedIntervals) {
      this.#socket.destroy();
      this.timedOutMs = this.#options.limits.maxSilentIntervals * this.#options.limits.pingIntervalMs;
      this.close("the peer is silent");
      return;
    }
    if (this.#silentIntervals >= PROBE_FROM_INTERVALS) void this.#excuseIfBusy();
    if (this.role === "dialer" && this.#needsPing) this.sendUrgent("ping", 0, {});
    if (this.role === "acceptor" && isNotListening) this.sendUrgent("pong", 0, {});
    this.#needsPing = true;
  }

  async #excuseIfBusy(): Promise<void> {
    const { explainsSilence, limits } = this.#options;
    const isBusy = await explainsSilence?.(this.#peer as NodeId, this.#silentIntervals * limits.pingIntervalMs);
    if (isBusy) this.#excusedIntervals = this.#silentIntervals;
  }
}

/**
 * One TCP connection between two nodes: its handshake, its liveness and its limits (docs/formats/peer-wire.md).
 * link-writer.ts decides what is written next, and link-reader.ts makes messages of what is read.
 *
 * Invariants
 * 1. No message is sent or handled before the handshake is done; what does not fit the protocol closes the link.
 * 2. Messages of one queue (urgent, small, large, bulk) arrive in the order of sending.
 * 3. `onClose` comes exactly once, after it nothing else does.
 * 4. While `maxQueuedBytes` of small messages wait, an acceptor reads nothing more, so a peer that takes no answers
 *    cannot ask for more. A dialer always reads, or both would wait for each other for ever.
 * 5. A link is alive while bytes come, while a full socket takes more, and while this side chooses not to read.
 *    An acceptor that does not read sends pongs unasked. A long message gives the peer more time to be silent in.
 * 6. Silence does not count while the peer reports that its main thread is blocked (busy-peers.ts).
 * 7. When the connection breaks, a dialer first handles every whole message that has arrived: it may hold the only copy of
 *    acknowledged writes. An acceptor does not, since nobody waits for the answers any more.
 */

import { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { type Clock, every, type Timer } from "../base/clock.ts";
import { messageOf } from "../base/errors.ts";
import type { NodeId } from "../meta/ids.ts";
import type { ReceivedMessage } from "../wire/frame.ts";
import { type LinkRole, MESSAGES, type MessageName, type MessageOf } from "../wire/messages.ts";
import type { Handshake, HandshakeStep } from "./core/handshake.ts";
import type { InboundTable } from "./inbound-table.ts";
import { LinkReader } from "./link-reader.ts";
import { LinkWriter, type MessageRow } from "./link-writer.ts";
import { ignoreWriteErrors } from "./write-errors.ts";

export interface PeerLinkLimits {
  /** Waiting bytes of small messages above which this side takes no more work for the link. */
  readonly maxQueuedBytes: number;
  /** The same for `sendLarge`. */
  readonly maxLargeQueuedBytes: number;
  /** The same for bulk (logs, snapshots). */
  readonly maxBulkQueuedBytes: number;
  /** Large and bulk bytes that may be written and not yet read by the peer: what a small message may wait behind. */
  readonly windowBytes: number;
  /** How often the dialer says something, ms. */
  readonly pingIntervalMs: number;
  /** Intervals without a byte from the other side after which the link is given up. */
  readonly maxSilentIntervals: number;
  /** How long a handshake may take, ms. */
  readonly handshakeMs: number;
}

/** 64 MiB hold a second of a busy link, 2 MiB keep a fast one busy for a turn; five silent seconds are longer than any pause of a healthy node. */
export const DEFAULT_LINK_LIMITS: PeerLinkLimits = {
  maxQueuedBytes: 64 * 1024 * 1024,
  maxLargeQueuedBytes: 16 * 1024 * 1024,
  maxBulkQueuedBytes: 2 * 1024 * 1024,
  windowBytes: 256 * 1024,
  pingIntervalMs: 1000,
  maxSilentIntervals: 5,
  handshakeMs: 5000,
};

export interface PeerLinkEvents {
  onOpen?(link: PeerLink): void;
  onClose(link: PeerLink, reason: string): void;
  /** One of `hasRoom`, `hasLargeRoom` and `hasBulkRoom` has answered false and is true again. */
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
  /** Calls `run` once, at the end of this turn and after its append: when answers may leave the node. */
  readonly atTurnEnd: (run: () => void) => void;
  readonly explainsSilence?: ExplainsSilence | undefined;
}

/** Resolves to true if the peer is alive and only too busy to answer. Never rejects. */
export type ExplainsSilence = (peer: NodeId, silentMs: number) => Promise<boolean>;

/** How long a closed link may take to write its last words (why it refused), ms. */
const FAREWELL_MS = 1000;
/** A message of this size gives the peer one more interval to be silent in: it may execute it in one turn. */
const BYTES_AN_INTERVAL = 16 * 1024 * 1024;
/** From this many silent intervals on, the link asks once per interval whether the peer is busy. */
const PROBE_FROM_INTERVALS = 2;
const MARKS_FROM_VERSION = 4;
const PEER_CLOSED = "the peer closed the connection";

/** The messages that links handle themselves, at either side. */
export type OwnMessage = keyof typeof PeerLink.handlers;

export class PeerLink {
  static readonly handlers = {
    mark: (link: PeerLink, sizeBytes: number): void => link.sendUrgent("markRead", sizeBytes, {}),
    markRead: (link: PeerLink, sizeBytes: number): void => {
      link.#writer.onPartRead(sizeBytes);
      link.#scheduleFlush();
    },
  };

  readonly role: LinkRole;
  /** Counts the messages sent, except urgent ones and read grants, which an idle link also carries. */
  workCount = 0;
  readonly #options: PeerLinkOptions;
  readonly #socket: Socket;
  /** A write is never done at once: the bytes are encrypted first. */
  readonly #isTls: boolean;
  readonly #reader: LinkReader;
  readonly #writer: LinkWriter;
  #state: "handshake" | "open" | "closed" = "handshake";
  #peer: NodeId | undefined;
  #version = 0;
  #isFlushScheduled = false;
  #isHeld = false;
  /** The queues of which someone was notified that they are full. `onDrain` is owed for each. */
  #wasSmallFull = false;
  #wasLargeFull = false;
  #wasBulkFull = false;
  #hasHeard = false;
  #needsPing = true;
  #silentIntervals = 0;
  /** The intervals in which the peer was busy. */
  #excusedIntervals = 0;
  /** Intervals of silence that are allowed beyond the limit, for long messages; one less with each that was not silent. */
  #extraIntervals = 0;
  /** The system's buffer was full: what it takes next, the peer has taken before. */
  #isBlocked = false;
  #timer: Timer | undefined;
  #handshakeTimer: Timer | undefined;
  readonly #flush = (): void => {
    this.#isFlushScheduled = false;
    this.#pump();
  };

  constructor(options: PeerLinkOptions) {
    this.role = options.role;
    this.#options = options;
    this.#socket = options.socket;
    this.#isTls = options.socket instanceof TLSSocket;
    this.#writer = new LinkWriter(options.socket, () => this.#pump());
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

  /** Whether more bulk (logs, snapshots) may be put on the link. */
  get hasBulkRoom(): boolean {
    if (this.#writer.bulkBytes < this.#options.limits.maxBulkQueuedBytes) return true;
    this.#wasBulkFull = true;
    return false;
  }

  /** Whether bulk waits for the window or the socket. */
  get hasBulkWaiting(): boolean {
    return this.#writer.bulkBytes > 0;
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
   * Puts a message on the link, to be written at the end of the turn. On a link that is not open it does nothing:
   * `onClose` was called, or will be. The caller looks at `hasRoom` where it can hold back.
   */
  send<N extends MessageName>(name: N, id: number, message: MessageOf<N>): void {
    if (this.#state !== "open") return;
    const writer = this.#writer;
    const bytesBefore = writer.smallBytes + writer.bulkBytes;
    if (name !== "streamGrantAsk" && name !== "streamGrant") this.workCount++;
    writer.add(MESSAGES[name] as MessageRow<unknown>, id, message);
    this.#sent(writer.smallBytes + writer.bulkBytes - bytesBefore);
  }

  /**
   * As `send`, for a payload in pieces that nobody changes any more. It is written over as many turns as it needs.
   * What is sent later with `send` overtakes it, unless that has the same name and id. It overtakes nothing but bulk.
   */
  sendLarge(name: MessageName, id: number, pieces: readonly Buffer[]): void {
    if (this.#state !== "open") return;
    const bytesBefore = this.#writer.largeBytes;
    this.workCount++;
    this.#writer.addLarge(MESSAGES[name].type, id, pieces);
    this.#sent(this.#writer.largeBytes - bytesBefore);
  }

  /** As `send`, but ahead of all that waits: for pings, heartbeats and their answers. */
  sendUrgent<N extends MessageName>(name: N, id: number, message: MessageOf<N>): void {
    if (this.#state !== "open") return;
    this.#writer.addUrgent(MESSAGES[name] as MessageRow<unknown>, id, message);
    this.#scheduleFlush();
  }

  /** Omits the ping of this interval. The caller has sent an urgent message that the peer answers at once. */
  skipPing(): void {
    this.#needsPing = false;
  }

  /** Calls `run` once, at the end of this turn. */
  atTurnEnd(run: () => void): void {
    this.#options.atTurnEnd(run);
  }

  /** Writes what waits: for who sends at the end of the turn, when it would else wait for the next. */
  flush(): void {
    this.#pump();
  }

  /** No message is taken from the link, whatever it is, until `release`. The link stays alive meanwhile. */
  hold(): void {
    this.#isHeld = true;
    this.#scheduleFlush();
  }

  /** Messages are taken again. */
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
    // A held link reads no answers to its Marks, and its release may depend on what it writes.
    this.#writer.pump(this.#isHeld ? undefined : this.#options.limits.windowBytes);
    if (!this.#isTls) this.#isBlocked = this.#socket.writableLength > 0;
    if (this.#wasSmallFull || this.#wasLargeFull || this.#wasBulkFull) this.#notifyOfRoom();
  }

  #drained(): void {
    if (this.#isBlocked) this.#hasHeard = true;
    if (this.#isTls) this.#isBlocked = false;
    this.#pump();
  }

  #notifyOfRoom(): void {
    const hasSmall = this.#wasSmallFull && this.hasRoom;
    const hasLarge = this.#wasLargeFull && this.hasLargeRoom;
    const hasBulk = this.#wasBulkFull && this.hasBulkRoom;
    if (hasSmall) this.#wasSmallFull = false;
    if (hasLarge) this.#wasLargeFull = false;
    if (hasBulk) this.#wasBulkFull = false;
    if (hasSmall || hasLarge || hasBulk) this.#options.events.onDrain?.(this);
    if (hasSmall) this.#reader.readOn();
  }

  #received(chunk: Buffer): void {
    this.#hasHeard = true;
    if (this.#state !== "closed") this.#reader.push(chunk);
  }

  #handle(message: ReceivedMessage): void {
    const { inbound, handshake } = this.#options;
    if (this.#state === "open") inbound.dispatch(this, message);
    else this.#take(handshake.receive(message.type, Buffer.from(message.buf.subarray(message.start, message.end))));
  }

  #take(steps: readonly HandshakeStep[]): void {
    for (const step of steps) {
      if (step.kind === "send") this.#writer.writeHandshake(step.type, step.payload);
      else if (step.kind === "open") this.#opened(step.peer, step.version);
      else this.close(step.text);
    }
  }

  #opened(peer: NodeId, version: number): void {
    this.#state = "open";
    this.#peer = peer;
    this.#version = version;
    this.#writer.sendsMarks = version >= MARKS_FROM_VERSION;
    this.#reader.open(version);
    this.#handshakeTimer?.cancel();
    this.#timer = every(this.#options.clock, this.#options.limits.pingIntervalMs, () => this.#tick());
    this.#options.events.onOpen?.(this);
  }

  /** Counts intervals and not time: a node that was stopped for long has had no chance to hear. */
  #tick(): void {
    // An acceptor that has stopped reading because its answers are not taken must still find a dead peer.
    const isNotListening = this.#reader.isPaused && (this.role === "dialer" || this.hasRoom);
    if (this.#hasHeard || isNotListening) {
      this.#silentIntervals = 0;
      this.#excusedIntervals = 0;
      if (this.queuedBytes < BYTES_AN_INTERVAL && this.#extraIntervals > 0) this.#extraIntervals--;
    } else this.#silentIntervals++;
    this.#hasHeard = false;
    // A TLS socket waits for every write; one that is full for long is.
    if (this.#isTls) this.#isBlocked = this.#socket.writableNeedDrain;
    const allowedIntervals = this.#options.limits.maxSilentIntervals + this.#extraIntervals + this.#excusedIntervals;
    if (this.#silentIntervals >= allowedIntervals) {
      this.#socket.destroy();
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

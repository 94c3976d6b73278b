/**
 * Simulated TCP between hosts. The product's own peer links run on top of it.
 * A packet that is lost or hits a network cut is retransmitted, so it arrives late, and packets of other connections overtake it.
 * Resetting a connection loses its data in flight. Bandwidth is unlimited unless a story calls `limit`.
 */

import { EventEmitter } from "node:events";
import { present } from "../../../node/base/assert.ts";
import { delay } from "../../../node/base/clock.ts";
import { NO_STALL, type Stall } from "../../../node/peers/busy-peers.ts";
import { type Sender, Wire } from "./wire.ts";
import type { Process, SimulatedWorld } from "./world.ts";

const RESEND_MS = 200;
const PROBE_TIMEOUT_MS = 900;
const LONG_DELAY_MS = 1;
/** The `writableHighWaterMark` of a Node.js socket. */
const HIGH_WATER_BYTES = 64 * 1024;
/** After a bandwidth limit is lifted, the bytes that are still queued are sent at this rate. */
const UNLIMITED_BYTES_PER_SECOND = 1e12;

export class Network {
  /** Hosts without power. */
  readonly dark = new Set<string>();
  /** Hosts that refuse incoming connections, but can still open outgoing ones. */
  readonly walled = new Set<string>();
  readonly sockets = new Set<Socket>();
  /** The function that accepts a client's connection, by host. */
  readonly clientPorts = new Map<string, (socket: EventEmitter) => void>();
  lossShare = 0;
  maxDelayMs = 2;
  /** Whether the bytes of one socket write may arrive in several parts. A reset can then lose the later parts. */
  splitsWrites = false;
  /** The combined size of the kernel's send and receive buffers, for one direction of a connection with limited bandwidth. */
  socketBufferBytes = 1024 * 1024;
  /** The latency that every packet has, besides its random delay. */
  minDelayMs = 0.1;
  readonly #world: SimulatedWorld;
  readonly #cuts = new Set<{ readonly from: string; readonly to: string }>();
  readonly #wires = new Map<string, Wire>();
  readonly #servers = new Map<string, { readonly owner: Process; readonly accept: (socket: Socket) => void }>();

  constructor(world: SimulatedWorld) {
    this.#world = world;
  }

  /** Blocks the packets from the host `from` to the host `to`, until the returned function is called. */
  cut(from: string, to: string): () => void {
    const cut = { from, to };
    this.#cuts.add(cut);
    return () => this.#cuts.delete(cut);
  }

  /**
   * Limits the bandwidth from the host `from` to the host `to`, until the returned function is called.
   * Without `to`, all of the host's peers share the limit. Requests to the managers are small, and are not limited.
   */
  limit(from: string, bytesPerSecond: number, to = ""): () => void {
    const key = `${from}>${to}`;
    const wire = new Wire(this.#world.clock, bytesPerSecond);
    this.#wires.set(key, wire);
    return () => {
      wire.bytesPerSecond = UNLIMITED_BYTES_PER_SECOND;
      if (this.#wires.get(key) === wire) this.#wires.delete(key);
    };
  }

  wireOf(from: string, to: string): Wire | undefined {
    return this.#wires.size === 0 ? undefined : (this.#wires.get(`${from}>${to}`) ?? this.#wires.get(`${from}>`));
  }

  carry(from: string, to: string, arrive: () => void): void {
    const { clock, random } = this.#world;
    if (this.#isCut(from, to) || random.nextFloat() < this.lossShare)
      clock.after(RESEND_MS, () => this.carry(from, to, arrive));
    else clock.after(this.minDelayMs + random.nextFloat() * this.maxDelayMs, arrive);
  }

  /** Returns how many of the waiting bytes arrive now: all of them, or a random part if `splitsWrites` is set. */
  arriving(waitingBytes: number): number {
    return this.splitsWrites
      ? Math.min(waitingBytes, 1 + this.#world.random.nextBelow(2 * waitingBytes))
      : waitingBytes;
  }

  isListening(host: string): boolean {
    return this.#servers.get(host)?.owner.isAlive === true && !this.walled.has(host);
  }

  /** Simulates the liveness probe `GET /pulse` at a peer. Uses no random numbers, so probes do not change a seed's course. */
  async probeStall(from: Process, host: string): Promise<Stall> {
    const isReached = !this.#isCut(from.host, host) && !this.#isCut(host, from.host) && this.isListening(host);
    const stall = isReached ? this.#servers.get(host)?.owner.stall : undefined;
    await delay(from, stall === undefined ? PROBE_TIMEOUT_MS : this.maxDelayMs);
    return stall ?? NO_STALL;
  }

  /** Replaces `createServer` of node:net. Only the client port passes options first, so its listener is the second argument. */
  readonly createServer = (accept: (socket: Socket) => void, acceptClient?: (socket: EventEmitter) => void) => {
    const owner = present(this.#world.current, "a process that listens");
    return Object.assign(new EventEmitter(), {
      address: () => null,
      listen: (_: unknown, done: () => void) => {
        if (acceptClient) this.clientPorts.set(owner.host, acceptClient);
        else this.#servers.set(owner.host, { owner, accept });
        done();
      },
      close: (done: () => void) => {
        this.#servers.delete(owner.host);
        done();
      },
    });
  };

  /** Replaces `connect` of node:net. */
  readonly connect = ({ host }: { readonly host: string }): Socket => {
    const owner = present(this.#world.current, "a process that dials");
    const socket = new Socket(this, owner, host);
    const answer = (event: string, error?: Error) =>
      this.carry(host, owner.host, () => owner.enter(() => socket.emit(event, error)));
    this.carry(owner.host, host, () => {
      const server = this.#servers.get(host);
      if (!this.sockets.has(socket)) return;
      if (server === undefined || !this.isListening(host)) return answer("error", REFUSED);
      const other = new Socket(this, server.owner, host);
      other.other = socket;
      socket.other = other;
      server.owner.enter(() => server.accept(other));
      other.send("connect");
    });
    return socket;
  };

  #isCut(from: string, to: string): boolean {
    for (const cut of this.#cuts) if (cut.from === from && cut.to === to) return true;
    return this.dark.has(from) || this.dark.has(to);
  }
}

const REFUSED = new Error("ECONNREFUSED");

type Packet = Buffer | "connect" | "close";

/** The subset of `net.Socket` that peer links use. The write buffer fills up only if the bandwidth is limited. */
class Socket extends EventEmitter implements Sender {
  readonly owner: Process;
  readonly dialledHost: string;
  writableNeedDrain = false;
  other: Socket | undefined;
  readonly #network: Network;
  /** The bytes that are waiting to be sent over a link with limited bandwidth. */
  #queued: Buffer[] = [];
  #isOnWire = false;
  #closesAfterQueue = false;
  /** The number of bytes that were written to a link with limited bandwidth, and that the peer has not read yet. */
  #heldBytes = 0;
  #unsent: Packet[] = [];
  readonly #flying: { packet: Packet; hasArrived: boolean }[] = [];
  readonly #unread: Packet[] = [];
  #isPaused = false;

  constructor(network: Network, owner: Process, dialledHost: string) {
    super();
    this.#network = network;
    this.owner = owner;
    this.dialledHost = dialledHost;
    network.sockets.add(this);
  }

  get writableLength(): number {
    return Math.max(0, this.#heldBytes - this.#network.socketBufferBytes);
  }

  setNoDelay(): void {}

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.owner.soon(this.#read);
  }

  write(bytes: Buffer, done?: () => void): void {
    if (this.#network.sockets.has(this)) this.#queue(Buffer.from(bytes));
    if (done) this.owner.soon(done);
  }

  destroySoon(): void {
    this.destroy();
  }

  destroy(): void {
    if (!this.#network.sockets.delete(this)) return;
    if (this.#isOnWire) this.#closesAfterQueue = true;
    else this.send("close");
    this.owner.soon(() => this.emit("close"));
  }

  reset(): void {
    this.#queued = [];
    for (const flight of this.#flying) if (typeof flight.packet !== "string") flight.packet = Buffer.alloc(0);
    this.#unsent = this.#unsent.filter((packet) => typeof packet === "string");
    this.destroy();
  }

  send(packet: Packet): void {
    if (this.other === undefined) return;
    // On a high-latency link, each packet travels separately. Batching would let later packets arrive as early as the first.
    if (this.#network.minDelayMs >= LONG_DELAY_MS || this.#flying.length > 0) this.#fly(this.other, packet);
    else if (this.#unsent.push(packet) === 1) this.#carry(this.other);
  }

  claim(maxBytes: number): number {
    let sizeBytes = 0;
    for (const { length } of this.#queued) {
      sizeBytes += length;
      if (sizeBytes >= maxBytes) return maxBytes;
    }
    return sizeBytes;
  }

  pass(sizeBytes: number): boolean {
    for (let left = sizeBytes, first = this.#queued[0]; left > 0 && first !== undefined; first = this.#queued[0]) {
      this.send(first.subarray(0, left));
      if (first.length > left) this.#queued[0] = first.subarray(left);
      else this.#queued.shift();
      left -= first.length;
    }
    this.#isOnWire = this.#queued.length > 0;
    if (!this.#isOnWire && this.#closesAfterQueue) this.send("close");
    return this.#isOnWire;
  }

  #queue(bytes: Buffer): void {
    const wire = this.other && this.#network.wireOf(this.owner.host, this.other.owner.host);
    if (wire === undefined && !this.#isOnWire) {
      this.send(bytes);
      return;
    }
    this.#queued.push(bytes);
    this.#heldBytes += bytes.length;
    this.writableNeedDrain ||= this.writableLength >= HIGH_WATER_BYTES;
    if (this.#isOnWire) return;
    this.#isOnWire = true;
    wire?.join(this);
  }

  #release(sizeBytes: number): void {
    this.#heldBytes = Math.max(0, this.#heldBytes - sizeBytes);
    if (!this.writableNeedDrain || this.writableLength > 0) return;
    this.writableNeedDrain = false;
    this.owner.soon(() => this.#network.sockets.has(this) && this.emit("drain"));
  }

  /** Sends one packet separately, with its own delay. The receiver reads it only after all earlier packets have arrived. */
  #fly(other: Socket, packet: Packet): void {
    const flight = { packet, hasArrived: false };
    this.#flying.push(flight);
    this.#network.carry(this.owner.host, other.owner.host, () => {
      flight.hasArrived = true;
      if (this.#flying[0] !== flight) return;
      other.#unread.push(...this.#unsent.splice(0));
      const lateAt = this.#flying.findIndex(({ hasArrived }) => !hasArrived);
      for (const one of this.#flying.splice(0, lateAt < 0 ? this.#flying.length : lateAt))
        other.#unread.push(one.packet);
      other.owner.enter(other.#read);
    });
  }

  #carry(other: Socket): void {
    this.#network.carry(this.owner.host, other.owner.host, () => {
      const [first] = this.#unsent;
      const sizeBytes = Buffer.isBuffer(first) ? this.#network.arriving(first.length) : 0;
      if (Buffer.isBuffer(first) && sizeBytes < first.length) {
        other.#unread.push(first.subarray(0, sizeBytes));
        this.#unsent[0] = first.subarray(sizeBytes);
        this.#carry(other);
      } else other.#unread.push(...this.#unsent.splice(0));
      other.owner.enter(other.#read);
    });
  }

  readonly #read = (): void => {
    while (!this.#isPaused && this.#unread.length > 0 && this.#network.sockets.has(this)) {
      const packet = this.#unread.shift();
      if (packet === "close") this.destroy();
      else if (packet === "connect") this.emit("connect");
      else if (packet !== undefined && packet.length > 0) {
        if (this.other !== undefined) this.other.#release(packet.length);
        this.emit("data", packet);
      }
    }
  };
}

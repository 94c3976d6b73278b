/**
 * TCP between simulated hosts, below the product's own links. A packet that is lost or meets a cut is sent again, so it is
 * late and packets of other connections pass it. What a connection carries is lost when that is reset.
 */

import { EventEmitter } from "node:events";
import { present } from "../../../node/base/assert.ts";
import { delay } from "../../../node/base/clock.ts";
import { NO_STALL, type Stall } from "../../../node/peers/busy-peers.ts";
import type { Process, SimulatedWorld } from "./world.ts";

const RESEND_MS = 200;
const PROBE_TIMEOUT_MS = 900;

export class Network {
  /** Hosts without power. */
  readonly dark = new Set<string>();
  /** Hosts that refuse connections, and can still make their own. */
  readonly walled = new Set<string>();
  readonly sockets = new Set<Socket>();
  /** By host: what takes a client's connection. */
  readonly clientPorts = new Map<string, (socket: EventEmitter) => void>();
  lossShare = 0;
  maxDelayMs = 2;
  /** Whether what was written at once may arrive in parts, of which a reset loses the later ones. */
  splitsWrites = false;
  readonly #world: SimulatedWorld;
  readonly #cuts = new Set<{ readonly from: string; readonly to: string }>();
  readonly #servers = new Map<string, { readonly owner: Process; readonly accept: (socket: Socket) => void }>();

  constructor(world: SimulatedWorld) {
    this.#world = world;
  }

  /** Cuts one direction until the returned function is called. */
  cut(from: string, to: string): () => void {
    const cut = { from, to };
    this.#cuts.add(cut);
    return () => this.#cuts.delete(cut);
  }

  carry(from: string, to: string, arrive: () => void): void {
    const { clock, random } = this.#world;
    if (this.#isCut(from, to) || random.nextFloat() < this.lossShare)
      clock.after(RESEND_MS, () => this.carry(from, to, arrive));
    else clock.after(0.1 + random.nextFloat() * this.maxDelayMs, arrive);
  }

  /** How many of the bytes that wait arrive now. */
  arriving(waitingBytes: number): number {
    return this.splitsWrites
      ? Math.min(waitingBytes, 1 + this.#world.random.nextBelow(2 * waitingBytes))
      : waitingBytes;
  }

  isListening(host: string): boolean {
    return this.#servers.get(host)?.owner.isAlive === true && !this.walled.has(host);
  }

  /** Stands in for `GET /pulse` at a peer. It draws no random number, so probes do not change what a seed does. */
  async probeStall(from: Process, host: string): Promise<Stall> {
    const isReached = !this.#isCut(from.host, host) && !this.#isCut(host, from.host) && this.isListening(host);
    const stall = isReached ? this.#servers.get(host)?.owner.stall : undefined;
    await delay(from, stall === undefined ? PROBE_TIMEOUT_MS : this.maxDelayMs);
    return stall ?? NO_STALL;
  }

  /** Stands in for the function of node:net. Only the client port passes options before its listener. */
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

  /** Stands in for the function of node:net. */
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

/** What links use of a socket. Its buffer is never full. */
class Socket extends EventEmitter {
  readonly owner: Process;
  readonly dialledHost: string;
  readonly writableLength = 0;
  readonly writableNeedDrain = false;
  other: Socket | undefined;
  readonly #network: Network;
  #unsent: Packet[] = [];
  readonly #unread: Packet[] = [];
  #isPaused = false;

  constructor(network: Network, owner: Process, dialledHost: string) {
    super();
    this.#network = network;
    this.owner = owner;
    this.dialledHost = dialledHost;
    network.sockets.add(this);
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
    if (this.#network.sockets.has(this)) this.send(Buffer.from(bytes));
    if (done) this.owner.soon(done);
  }

  destroySoon(): void {
    this.destroy();
  }

  destroy(): void {
    if (!this.#network.sockets.delete(this)) return;
    this.send("close");
    this.owner.soon(() => this.emit("close"));
  }

  reset(): void {
    this.#unsent = this.#unsent.filter((packet) => typeof packet === "string");
    this.destroy();
  }

  send(packet: Packet): void {
    if (this.other !== undefined && this.#unsent.push(packet) === 1) this.#carry(this.other);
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
      else this.emit("data", packet);
    }
  };
}

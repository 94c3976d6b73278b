/**
 * The program of an I/O thread. It owns sockets and their TLS, and moves bytes between them and its channel.
 * It knows nothing of RESP and applies no policy: limits, timeouts and refusals are the command thread's.
 */

import type { Socket } from "node:net";
import { parentPort, workerData } from "node:worker_threads";
import { present } from "../../base/assert.ts";
import { SystemClock } from "../../base/clock.ts";
import { lendReads } from "../../base/network/pooled-socket.ts";
import {
  createServerCredentials,
  type TlsCredentials,
  type TlsMaterial,
  type TlsSource,
} from "../../base/tls/credentials.ts";
import type { Screening } from "../connection/client-socket.ts";
import { LocalSockets } from "../connection/local-sockets.ts";
import { Bell } from "./bell.ts";
import { Channel, type ChannelEnd } from "./channel.ts";
import { OwnedSocket, type OwnedSocketDeps } from "./owned-socket.ts";
import { ORDER, type OrderMessage, REPORT, type ReportMessage } from "./protocol.ts";
import { ReadSweeper } from "./read-sweeper.ts";
import type { RingRecord } from "./ring.ts";

/** How often the buffered bytes of a stalled socket are reported to the command thread. */
const REPORT_MS = 50;
/** How long the last replies may take to reach the kernel when the node stops. */
const LAST_WRITES_MS = 500;

export type IoWorkerSetup = ChannelEnd;

/** The latest certificate from the command thread, which has already read and validated the files. */
class SentCertificate implements TlsSource {
  readonly #listeners = new Set<() => void>();
  #current: TlsCredentials | undefined;

  get current(): TlsCredentials {
    return present(this.#current, "the certificate, which precedes the first screening");
  }

  onRenewed(run: () => void): () => void {
    this.#listeners.add(run);
    return () => this.#listeners.delete(run);
  }

  replace(material: TlsMaterial): void {
    const { cert = "", key = "" } = material;
    this.#current = { ...createServerCredentials({ cert, key }), material };
    for (const listener of this.#listeners) listener();
  }
}

class IoWorker {
  readonly #clock = new SystemClock();
  readonly #certificate = new SentCertificate();
  readonly #channel: Channel<ReportMessage, OrderMessage>;
  readonly #local: LocalSockets;
  readonly #socketDeps: OwnedSocketDeps;
  readonly #sockets = new Map<number, OwnedSocket>();
  readonly #screenings = new Map<number, Screening>();
  readonly #watched = new Set<OwnedSocket>();
  #isStopping = false;

  constructor(end: ChannelEnd) {
    const channel = new Channel<ReportMessage, OrderMessage>(end, {
      bell: new Bell(end.ownBell),
      onRecord: (record) => this.#onRecord(record),
      onMessage: (message) => this.#onMessage(message),
      defer: setImmediate,
    });
    this.#channel = channel;
    this.#local = new LocalSockets(this.#certificate, (address, why) =>
      channel.post({ type: "handshakeFailed", address, why }),
    );
    this.#socketDeps = {
      channel,
      sweeper: new ReadSweeper(),
      watch: (socket) => this.#watch(socket),
      onClosed: (id) => this.#forget(id),
    };
  }

  start(): void {
    this.#channel.post({ type: "ready" });
    this.#channel.open();
  }

  #onRecord(record: RingRecord): void {
    const { id, kind } = record;
    const socket = this.#sockets.get(id);
    if (socket !== undefined) socket.take(record);
    // Poll the sockets before timing out or dropping a new connection.
    // If this thread has fallen behind, the client's first bytes may already be waiting.
    else if (kind === ORDER.expire) afterPoll(() => this.#screenings.get(id)?.expire());
    else if (kind === ORDER.destroy) afterPoll(() => this.#drop(id));
    else if (kind === ORDER.poll) afterPoll(() => this.#channel.send(REPORT.polled, id));
  }

  #drop(id: number): void {
    const screening = this.#screenings.get(id);
    if (screening === undefined) this.#sockets.get(id)?.destroy();
    else {
      screening.drop();
      this.#forget(id);
    }
  }

  #onMessage(message: OrderMessage): void {
    if (message.type === "certificate") this.#certificate.replace(message.material);
    else if (message.type === "stop") this.#stop();
    else if (message.type === "adopt") this.#own(message.id, lendReads(message.socket));
    else this.#screen(message.id, message.socket);
  }

  #own(id: number, socket: Socket): void {
    const owned = new OwnedSocket(id, socket, this.#socketDeps);
    this.#sockets.set(id, owned);
    owned.open();
  }

  #screen(id: number, raw: Socket): void {
    const screening = this.#local.screen(raw, {
      onPassed: (socket, certificateFault) => {
        this.#screenings.delete(id);
        const { certificateChain } = socket;
        const isEncrypted = "encrypted" in socket;
        this.#channel.post({ type: "passed", id, isEncrypted, certificateChain, certificateFault });
        this.#own(id, socket);
      },
      onClosed: () => this.#forget(id),
    });
    this.#screenings.set(id, screening);
  }

  #forget(id: number): void {
    this.#sockets.delete(id);
    this.#screenings.delete(id);
    this.#channel.send(REPORT.closed, id);
    if (this.#isStopping && this.#sockets.size === 0) process.exit();
  }

  #watch(socket: OwnedSocket): void {
    if (this.#watched.size === 0) this.#clock.after(REPORT_MS, this.#reportHeld);
    this.#watched.add(socket);
  }

  readonly #reportHeld = (): void => {
    for (const socket of this.#watched) if (!socket.reportHeld()) this.#watched.delete(socket);
    if (this.#watched.size > 0) this.#clock.after(REPORT_MS, this.#reportHeld);
  };

  /**
   * Gives the sockets up to LAST_WRITES_MS to send their output, and then exits.
   * In a worker, `process.exit` ends only this thread and closes its sockets.
   */
  #stop(): void {
    this.#isStopping = true;
    if (this.#sockets.size === 0) process.exit();
    for (const socket of this.#sockets.values()) socket.destroySoon();
    this.#clock.after(LAST_WRITES_MS, () => process.exit());
  }
}

/**
 * Calls `run` after the event loop has polled the sockets.
 * One `setImmediate` is not enough, because it may still fire in this iteration.
 */
function afterPoll(run: () => void): void {
  setImmediate(() => setImmediate(run));
}

// Keep the thread alive by referencing the port. Waiting on shared memory would not do that.
present(parentPort, "the port to the command thread").ref();
new IoWorker(workerData as IoWorkerSetup).start();

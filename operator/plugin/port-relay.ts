/**
 * Provides a loopback port that forwards to a pod, and stays the same when the pod is replaced.
 * `kubectl port-forward` alone is not enough: it exits when its pod does, and gets a new local port at each start.
 * So the relay listens on its own port, and starts a port-forward when a client needs one.
 * The relay never resumes a broken connection, because only the client knows what is safe to resend.
 */

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import type { Clock } from "../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../node/base/errors.ts";
import type { Kubectl, RunningKubectl } from "./kubectl.ts";
import { readFailure } from "./kubectl-failure.ts";

export const LOOPBACK = "127.0.0.1";

export interface RelayTarget {
  /** Lists the candidate pods, the best first. Called for each new port-forward. */
  readonly listPods: () => Promise<readonly string[]>;
  readonly port: number;
}

interface Forward {
  readonly pod: string;
  readonly port: number;
  readonly process: RunningKubectl;
  /** The number of open connections that have received data from the pod. */
  answeredCount: number;
}

const START_MS = 20_000;
const MAX_CONNECTIONS = 256;
const MAX_TRIED_PODS = 3;

export class PortRelay {
  readonly #target: RelayTarget;
  readonly #kubectl: Pick<Kubectl, "start">;
  readonly #clock: Clock;
  readonly #server = createServer({ pauseOnConnect: true, noDelay: true }, (client) => void this.#serve(client));
  readonly #clients = new Set<Socket>();
  readonly #closed = new AbortController();
  #forward: Promise<Forward> | undefined;
  /** The pod whose port-forward last failed to answer. It is tried after all other pods. */
  #failedPod: string | undefined;

  constructor(target: RelayTarget, deps: { readonly kubectl: Pick<Kubectl, "start">; readonly clock: Clock }) {
    this.#target = target;
    this.#kubectl = deps.kubectl;
    this.#clock = deps.clock;
    this.#server.maxConnections = MAX_CONNECTIONS;
  }

  /** Starts listening on the loopback address, and returns the port. */
  async listen(): Promise<number> {
    await once(this.#server.listen(0, LOOPBACK), "listening");
    return (this.#server.address() as AddressInfo).port;
  }

  /** Starts a port-forward now, so that a missing permission or pod causes a clear error instead of a closed connection. */
  async open(): Promise<void> {
    await this.#currentForward();
  }

  close(): void {
    this.#closed.abort(new OperatingError("Stopped", "the port-forward was closed"));
    this.#server.close();
    for (const client of this.#clients) client.destroy();
  }

  #currentForward(): Promise<Forward> {
    if (this.#forward) return this.#forward;
    const starting = this.#startAny();
    const forget = (): void => {
      if (this.#forward === starting) this.#forward = undefined;
    };
    starting.then(({ process }) => process.ended).then(forget, forget);
    this.#forward = starting;
    return starting;
  }

  async #startAny(): Promise<Forward> {
    const isLast = (pod: string) => Number(pod === this.#failedPod);
    const pods = (await this.#target.listPods()).toSorted((one, other) => isLast(one) - isLast(other));
    let failure: unknown;
    for (const pod of pods.slice(0, MAX_TRIED_PODS)) {
      try {
        return await this.#start(pod);
      } catch (error) {
        if (codeOf(error) === "Forbidden" || codeOf(error) === "Stopped") throw error;
        failure ??= error;
      }
    }
    throw failure ?? new OperatingError("NoPod", "no pod is running");
  }

  async #start(pod: string): Promise<Forward> {
    const args = ["port-forward", `--address=${LOOPBACK}`, `pod/${pod}`, `:${this.#target.port}`];
    const process = this.#kubectl.start(args, { signal: this.#closed.signal });
    const { promise, resolve, reject } = Promise.withResolvers<Forward>();
    const timer = this.#clock.after(START_MS, () => {
      reject(
        new OperatingError("KubectlFailed", `kubectl port-forward: ${pod} did not answer within ${START_MS / 1000} s`),
      );
      process.kill();
    });
    let stdoutTail = "";
    // Keep draining stdout, because kubectl prints a line for each connection.
    process.stdout.on("data", (chunk: Buffer) => {
      stdoutTail = (stdoutTail + chunk.toString()).slice(-1024);
      const port = /Forwarding from [\d.]+:(\d+) /.exec(stdoutTail)?.[1];
      if (port !== undefined) resolve({ pod, port: Number(port), process, answeredCount: 0 });
    });
    process.ended.then(({ stderr }) => reject(readFailure(`port-forward ${pod}`, stderr)), reject);
    return await promise.finally(() => timer.cancel());
  }

  async #serve(client: Socket): Promise<void> {
    this.#clients.add(client);
    client.on("error", () => {}).on("close", () => this.#clients.delete(client));
    const current = this.#currentForward();
    const forward = await current.catch(() => undefined);
    if (forward === undefined || client.destroyed) return void client.destroy();
    const upstream = connect({ host: LOOPBACK, port: forward.port, noDelay: true });
    let isAnswered = false;
    upstream.once("data", () => {
      isAnswered = true;
      forward.answeredCount++;
    });
    upstream.on("error", () => client.destroy());
    client.pipe(upstream).pipe(client);
    client.on("close", () => {
      // Close gracefully, because a TCP reset would make kubectl exit and break the other connections.
      upstream.unpipe(client).resume().end().unref();
      if (isAnswered) forward.answeredCount--;
      if (isAnswered || forward.answeredCount > 0 || this.#forward !== current) return;
      // The port-forward looks dead: neither this connection nor any other open one has received data through it.
      // That happens if the pod's machine is down, which kubectl does not notice.
      // Kill the port-forward, so that the next connection starts a new one.
      this.#failedPod = forward.pod;
      this.#forward = undefined;
      forward.process.kill();
    });
  }
}

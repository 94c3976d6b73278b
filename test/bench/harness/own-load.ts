/**
 * A load generator for requests that redis-benchmark cannot send: transactions, and commands with random numeric arguments
 * (redis-benchmark pads those with zeros).
 * To keep its own CPU use low, it encodes all requests before timing starts, and skips over replies without decoding them.
 */

import { once } from "node:events";
import { connect } from "node:net";
import type { Word } from "../../support/clients/resp-client.ts";
import { encodeText } from "../../support/clients/resp-client.ts";
import type { BenchmarkResult } from "./redis-benchmark.ts";

/** Builds the commands of one request. Every call must return the same number of commands. */
export type RequestMaker = () => readonly (readonly Word[])[];

/** Checks the raw text of one RESP2 value. For an array, it is called with the header line and then with each element. */
export type ReplyCheck = (reply: string) => boolean;

export interface OwnRun {
  readonly port: number;
  readonly makeRequest: RequestMaker;
  /** Validates each reply. If absent, any reply other than an error is accepted. */
  readonly isRight?: ReplyCheck;
  readonly requests: number;
  readonly pipeline: number;
  readonly clients: number;
}

const [ARRAY, BULK, ERROR, CR] = Buffer.from("*$-\r");

/** @throws Error if a reply is an error or fails `isRight`, or if a connection breaks. */
export async function runOwnLoad(run: OwnRun): Promise<BenchmarkResult> {
  const { port, makeRequest, isRight, requests, pipeline, clients } = run;
  const batches = Array.from({ length: Math.ceil(requests / pipeline) }, () =>
    Buffer.from(Array.from({ length: pipeline }, makeRequest).flat().map(encodeText).join("")),
  );
  const replyCount = pipeline * makeRequest().length;
  const latencies = new Float64Array(batches.length);
  const sockets = Array.from({ length: clients }, () => connect({ host: "127.0.0.1", port, noDelay: true }));
  try {
    await Promise.all(sockets.map((socket) => once(socket, "connect")));
    let next = 0;
    const startMs = performance.now();
    const drive = (socket: (typeof sockets)[number]) =>
      new Promise<void>((resolve, reject) => {
        const skipper = new ReplySkipper(isRight);
        let index = 0;
        let sentMs = 0;
        const send = () => {
          index = next++;
          const batch = batches[index];
          if (!batch) return resolve();
          skipper.dueCount = replyCount;
          sentMs = performance.now();
          socket.write(batch);
        };
        socket.on("error", reject).on("close", () => reject(new Error("the server closed a connection")));
        socket.on("data", (chunk: Buffer) => {
          const error = skipper.skip(chunk);
          if (error !== undefined) return reject(new Error(error));
          if (skipper.dueCount > 0) return;
          latencies[index] = performance.now() - sentMs;
          send();
        });
        send();
      });
    await Promise.all(sockets.map(drive));
    const requestsPerSecond = (1000 * pipeline * batches.length) / (performance.now() - startMs);
    latencies.sort();
    const at = (share: number) => latencies[Math.ceil(share * latencies.length) - 1] ?? Number.NaN;
    return { requestsPerSecond, p50Ms: at(0.5), p99Ms: at(0.99), p999Ms: at(0.999), maxMs: at(1) };
  } finally {
    for (const socket of sockets) socket.destroy();
  }
}

/** Skips over incoming RESP2 values and decrements `dueCount` for each. An array header adds its length to `dueCount`. */
class ReplySkipper {
  dueCount = 0;
  readonly #isRight: ReplyCheck | undefined;
  #rest: Buffer | undefined;

  constructor(isRight: ReplyCheck | undefined) {
    this.#isRight = isRight;
  }

  /** Consumes a chunk of replies. Returns a message for the first error reply or invalid reply, or undefined if there is none. */
  skip(chunk: Buffer): string | undefined {
    const bytes = this.#rest ? Buffer.concat([this.#rest, chunk]) : chunk;
    let at = 0;
    while (at < bytes.length) {
      const type = bytes[at];
      let end = at + 1;
      let size = 0;
      for (; end < bytes.length && bytes[end] !== CR; end++) size = 10 * size + (bytes[end] as number) - 48;
      // A null has the length -1. Its minus sign is the same byte as the ERROR prefix.
      const hasSize = bytes[at + 1] !== ERROR;
      const next = end + 2 + (type === BULK && hasSize ? size + 2 : 0);
      if (next > bytes.length) break;
      if (type === ERROR) return bytes.toString("utf8", at + 1, end);
      if (this.#isRight?.(bytes.toString("latin1", at, next)) === false)
        return `a wrong reply: ${bytes.toString("utf8", at, Math.min(next, at + 200))}`;
      this.dueCount += (type === ARRAY && hasSize ? size : 0) - 1;
      at = next;
    }
    this.#rest = at < bytes.length ? bytes.subarray(at) : undefined;
    return undefined;
  }
}

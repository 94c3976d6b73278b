/** An application that keeps writing at a slow pace. It tracks whether an overloaded test machine has made it pause. */

import { delay, SystemClock } from "../../node/base/clock.ts";
import type { RespClient, Words } from "../support/clients/resp-client.ts";
import { BRIEF } from "./keys.ts";

interface Workload {
  /** The number of rounds that are sent in one batch at the start, so that the workload's keys exist. */
  readonly firstRounds: number;
  /**
   * Whether the writes are hard to detect, because they keep the key count and never change one key twice in a row.
   * Such workloads are drawn more often.
   */
  readonly isSubtle?: boolean;
  round(family: string, index: number): Words[];
}

const clock = new SystemClock({ keepsAlive: true });
const PAUSE_MS = 50;
/** The number of keys that the "in order" workloads cycle through. Each key is then written only once in several seconds. */
const SWEPT_KEYS = 120;
/** A writer that pauses for this long counts as idle. An import watches for writes for 500 ms, so it may miss such a writer. */
const STEADY_GAP_MS = 450;

export const WORKLOADS: Readonly<Record<string, Workload>> = {
  "one counter": { firstRounds: 1, round: (family) => [["INCR", `${family}:0`]] },
  "new keys": { firstRounds: 1, round: (family, index) => [["SET", `${family}:${index}`, index]] },
  "counters in order": {
    isSubtle: true,
    firstRounds: SWEPT_KEYS,
    round: (family, index) => [["INCR", `${family}:${index % SWEPT_KEYS}`]],
  },
  "hashes in order": {
    isSubtle: true,
    firstRounds: SWEPT_KEYS,
    round: (family, index) => [["HINCRBY", `${family}:${index % SWEPT_KEYS}`, "visits", 1]],
  },
  locks: {
    isSubtle: true,
    firstRounds: 1,
    round: (family, index) => [
      ["SET", `${BRIEF}:${family}-${index}`, 1],
      ["DEL", `${BRIEF}:${family}-${index}`],
    ],
  },
  "an empty queue": {
    firstRounds: 1,
    round: (family, index) => [
      ["LPUSH", `${BRIEF}:${family}`, index],
      ["RPOP", `${BRIEF}:${family}`],
    ],
  },
};

export class Writer {
  readonly family: string;
  readonly database: number;
  readonly #client: RespClient;
  #isStopped = false;
  #ended: Promise<unknown> = Promise.resolve();
  /** When the last acknowledged round was sent. */
  #lastSentMs = 0;
  #longestGapMs = 0;

  constructor(client: RespClient, family: string, database: number) {
    this.#client = client;
    this.family = family;
    this.database = database;
  }

  /** Whether the application has written without a pause since `beginWatch`. */
  get wasSteady(): boolean {
    return Math.max(this.#longestGapMs, clock.monotonicMs() - this.#lastSentMs) < STEADY_GAP_MS;
  }

  beginWatch(): void {
    this.#longestGapMs = 0;
  }

  async start(workload: Workload): Promise<void> {
    const first = Array.from({ length: workload.firstRounds }, (_, index) => workload.round(this.family, index));
    await this.#send([["SELECT", this.database], ...first.flat()]);
    this.beginWatch();
    this.#ended = this.#keepWriting(workload).catch((error: unknown) => error);
  }

  /** @throws the error that stopped the writes early, if there was one. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    const error = await this.#ended;
    this.#client.close();
    if (error !== undefined) throw error;
  }

  async #keepWriting({ firstRounds, round }: Workload): Promise<void> {
    for (let index = firstRounds; !this.#isStopped; index++) {
      await this.#send(round(this.family, index));
      await delay(clock, PAUSE_MS);
    }
  }

  async #send(commands: readonly Words[]): Promise<void> {
    const sentMs = clock.monotonicMs();
    await this.#client.askAll(commands);
    this.#longestGapMs = Math.max(this.#longestGapMs, clock.monotonicMs() - this.#lastSentMs);
    this.#lastSentMs = sentMs;
  }
}

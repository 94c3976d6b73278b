/**
 * A workload of transfers between accounts, made with MULTI/EXEC and with a script. It also sends SPOP and XADD MAXLEN
 * ~, whose effects depend on randomness or on the storage layout. It ignores errors, so it keeps running while its table
 * is down or read-only.
 */

import { Redis } from "ioredis";
import { expect } from "vitest";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { waitFor } from "../support/wait-for.ts";

const clock = new SystemClock({ keepsAlive: true });
const ACCOUNT_COUNT = 40;
const PAUSE_MS = 10;
const TRANSFER = `
redis.call('decrby', KEYS[1], 7)
redis.call('incrby', KEYS[2], 7)
return redis.call('sadd', KEYS[3], ARGV[1])`;

export function connect(url: string): Redis {
  const options = { autoResendUnfulfilledCommands: false, commandTimeout: 20_000, maxRetriesPerRequest: 1 };
  return new Redis(url, { ...options, protocol: 2 }).on("error", () => {});
}

export class Bank {
  /** The numbers of the transfers that were acknowledged. */
  readonly acknowledged: number[] = [];
  /** The prefix of the transfers' keys. Unless the table is `Together`, it must be a hash tag, to keep those keys in one slot. */
  readonly #prefix: string;
  #next = 0;
  #running: Promise<void> | undefined;
  #isStopping = false;

  constructor(prefix: string) {
    this.#prefix = prefix;
  }

  start(url: string): void {
    this.#isStopping = false;
    this.#running = this.#run(connect(url));
  }

  /** Resolves after `count` more transfers have been acknowledged. */
  async work(count = 50): Promise<void> {
    const goal = this.acknowledged.length + count;
    await waitFor(() => this.acknowledged.length >= goal, { timeoutMs: 120_000, what: "more transfers" });
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#running;
  }

  /** Checks that each account's balance matches the transfers recorded in the table. Returns the numbers of those transfers. */
  async audit(url: string): Promise<Set<number>> {
    const redis = connect(url);
    try {
      const transfers = new Set((await redis.smembers(`${this.#prefix}transfers`)).map(Number));
      const accounts = Array.from({ length: ACCOUNT_COUNT }, (_, index) => this.#account(index));
      const wanted = new Map(accounts.map((account) => [account, 0]));
      for (const number of transfers) {
        const [from, to] = this.#partiesOf(number);
        wanted.set(from, (wanted.get(from) as number) - 7);
        wanted.set(to, (wanted.get(to) as number) + 7);
      }
      expect(transfers.size).toBeGreaterThan(0);
      expect((await redis.mget(accounts)).map(Number)).toEqual([...wanted.values()]);
      return transfers;
    } finally {
      redis.disconnect();
    }
  }

  async #run(redis: Redis): Promise<void> {
    while (!this.#isStopping) {
      const number = this.#next++;
      const tickets = Array.from({ length: 3 }, (_, index) => `ticket-${number}-${index}`);
      await Promise.allSettled([
        this.#transfer(redis, number),
        redis.sadd("lottery", tickets),
        redis.spop("lottery", 2),
        redis.xadd("ledger", "MAXLEN", "~", 300, "*", "number", number, "text", "x".repeat(number % 200)),
      ]);
      await delay(clock, PAUSE_MS);
    }
    redis.disconnect();
  }

  async #transfer(redis: Redis, number: number): Promise<void> {
    const [from, to] = this.#partiesOf(number);
    const transfers = `${this.#prefix}transfers`;
    if (number % 2 === 0) await redis.eval(TRANSFER, 3, from, to, transfers, number);
    else {
      const replies = await redis.multi().decrby(from, 7).incrby(to, 7).sadd(transfers, number).exec();
      if (!replies?.every(([error]) => error === null)) return;
    }
    this.acknowledged.push(number);
  }

  #partiesOf(number: number): [string, string] {
    return [this.#account(number % ACCOUNT_COUNT), this.#account((7 * number + 1) % ACCOUNT_COUNT)];
  }

  #account(index: number): string {
    return `${this.#prefix}account-${index}`;
  }
}

/**
 * A bank workload that runs inside a pod. client-pod.ts copies this script and ioredis into the pod.
 * The second argument is a JSON object with `host`, `port`, `username` and `password`, and for `endure` also `run`.
 * Each subcommand prints one line of JSON.
 *
 *   node pod-transfers.ts open '{…}'       creates the accounts
 *   node pod-transfers.ts transfer '{…}'   transfers until shortly after a FLUSHALL, and prints a TransferReport
 *   node pod-transfers.ts endure '{…}'     transfers despite failures until /work/stop-RUN exists; prints the acknowledged ids
 *   node pod-transfers.ts receipts '{…}'   prints the ids of all receipts
 *   node pod-transfers.ts audit '{…}'      prints an Audit
 *
 * A transfer is a transaction that changes two accounts and appends to its writer's list of receipts.
 */

import { randomInt } from "node:crypto";
import { existsSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { Redis, type RedisOptions } from "ioredis";

export interface TransferReport {
  /** For each writer and each of its transfers, the Unix times in ms at which the transfer was sent and acknowledged. */
  readonly times: readonly (readonly (readonly [sentMs: number, acknowledgedMs: number])[])[];
}

export interface Audit {
  /** The sum of all balances minus the sum of the opening balances. It is 0 if no transfer was applied partially. */
  readonly surplus: number;
  /** The accounts whose balance does not match the receipts. */
  readonly wrongAccounts: readonly string[];
  /** The number of each writer's receipts. `hasGaps` is true unless every writer's receipts are numbered 0, 1, 2 and so on. */
  readonly counts: readonly number[];
  readonly hasGaps: boolean;
}

const ACCOUNTS = Array.from({ length: 1000 }, (_, index) => `account:${index}`);
const OPENING_BALANCE = 1000;
const WRITERS = [0, 1, 2, 3];
/** The number of transfers that each writer still makes after it notices a FLUSHALL. The restored table must not contain them. */
const LATE_TRANSFERS = 20;

/** The subcommand `endure` stops by itself after this time. */
const ENDURE_MS = 400_000;
/** The pause between the transfers of `endure`, which leaves CPU time for the clusters on the same host. */
const ENDURE_PAUSE_MS = 25;

type Options = Pick<RedisOptions, "host" | "port" | "username" | "password"> & { readonly run?: string };
const { run, ...options } = JSON.parse(process.argv[3] ?? "{}") as Options;

async function open(redis: Redis): Promise<object> {
  await redis.mset(Object.fromEntries(ACCOUNTS.map((account) => [account, OPENING_BALANCE])));
  return {};
}

/**
 * Makes one random transfer, and returns the new length of the writer's list of receipts.
 * @param id the first word of the receipt.
 */
async function transferOnce(redis: Redis, writer: number, id: string): Promise<unknown> {
  const [from = "", to = ""] = [0, 1].map(() => ACCOUNTS[randomInt(ACCOUNTS.length)]);
  const amount = randomInt(1, 100);
  const receipt = `${id} ${from} ${to} ${amount}`;
  const replies = await redis
    .multi()
    .decrby(from, amount)
    .incrby(to, amount)
    .rpush(`receipts:${writer}`, receipt)
    .exec();
  const [error, receiptCount] = replies?.at(-1) ?? [new Error("the transaction was aborted")];
  if (error) throw error;
  return receiptCount;
}

/**
 * Transfers until the stop file exists, and returns the acknowledged ids. A failed transfer may or may not have been applied.
 * It is never resent, and the next transfer uses a new connection.
 */
async function endure(writer: number): Promise<string[]> {
  const acknowledged: string[] = [];
  const endMs = Date.now() + ENDURE_MS;
  const goesOn = (): boolean => Date.now() < endMs && !existsSync(`/work/stop-${run}`);
  const once = { lazyConnect: true, retryStrategy: () => null, enableOfflineQueue: false, enableReadyCheck: false };
  for (let sent = 0; goesOn(); await setTimeout(200)) {
    const redis = new Redis({ ...options, ...once, connectTimeout: 2000, commandTimeout: 5000 });
    redis.on("error", () => undefined);
    try {
      await redis.connect();
      while (goesOn()) {
        const id = `${run}.${writer}.${sent++}`;
        await transferOnce(redis, writer, id);
        acknowledged.push(id);
        await setTimeout(ENDURE_PAUSE_MS);
      }
    } catch {
      // The test expects failures, and checks only the acknowledged transfers.
    } finally {
      redis.disconnect();
    }
  }
  return acknowledged;
}

function readReceipts(redis: Redis): Promise<string[][]> {
  return Promise.all(WRITERS.map((writer) => redis.lrange(`receipts:${writer}`, 0, -1)));
}

async function transfer(redis: Redis, writer: number): Promise<TransferReport["times"][number]> {
  const times: [number, number][] = [];
  for (let lateCount = 0; lateCount < LATE_TRANSFERS;) {
    const sentMs = Date.now();
    const receiptCount = await transferOnce(redis, writer, `${times.length}`);
    if (times.push([sentMs, Date.now()]) !== receiptCount) lateCount++;
  }
  return times;
}

async function audit(redis: Redis): Promise<Audit> {
  const balances = (await redis.mget(ACCOUNTS)).map(Number);
  const lists = await readReceipts(redis);
  const expected = new Map(ACCOUNTS.map((account) => [account, OPENING_BALANCE]));
  for (const [, from = "", to = "", amount] of lists.flat().map((receipt) => receipt.split(" "))) {
    expected.set(from, (expected.get(from) ?? 0) - Number(amount));
    expected.set(to, (expected.get(to) ?? 0) + Number(amount));
  }
  return {
    surplus: balances.reduce((sum, balance) => sum + balance - OPENING_BALANCE, 0),
    wrongAccounts: ACCOUNTS.filter((account, index) => balances[index] !== expected.get(account)),
    counts: lists.map((list) => list.length),
    hasGaps: lists.some((list) => list.some((receipt, index) => !receipt.startsWith(`${index} `))),
  };
}

async function connected<T>(work: (redis: Redis) => Promise<T>): Promise<T> {
  // ioredis must not resend commands after a reconnect, because a duplicate transfer would fail the audit.
  const redis = new Redis({ ...options, autoResendUnfulfilledCommands: false });
  return await work(redis).finally(() => redis.disconnect());
}

const verbs: Readonly<Record<string, () => Promise<object>>> = {
  open: () => connected(open),
  transfer: async () => ({
    times: await Promise.all(WRITERS.map((writer) => connected((redis) => transfer(redis, writer)))),
  }),
  endure: async () => (await Promise.all(WRITERS.map(endure))).flat(),
  receipts: async () => (await connected(readReceipts)).flat().map((receipt) => receipt.split(" ")[0]),
  audit: () => connected(audit),
};
process.stdout.write(`${JSON.stringify(await verbs[process.argv[2] ?? ""]?.())}\n`);

/**
 * A bank, run inside a pod (client-pod.ts brings it there with ioredis). Each verb prints one line of JSON.
 *
 *   node pod-transfers.ts open '{"host":…,"port":…,"username":…,"password":…}'   opens the accounts
 *   node pod-transfers.ts transfer '{…}'   transfers until the accounts are gone, and a little longer: TransferReport
 *   node pod-transfers.ts audit '{…}'      Audit
 *
 * A transfer is a transaction that changes two accounts and appends to its writer's list of receipts.
 */

import { randomInt } from "node:crypto";
import { Redis, type RedisOptions } from "ioredis";

export interface TransferReport {
  /** For each writer and transfer, when it was sent and when it was acknowledged. Milliseconds since 1970. */
  readonly times: readonly (readonly (readonly [sentMs: number, acknowledgedMs: number])[])[];
}

export interface Audit {
  /** The sum of all accounts, minus the sum at their opening. */
  readonly surplus: number;
  /** Accounts whose balance is not what the receipts add up to. */
  readonly wrongAccounts: readonly string[];
  /** For each writer, the number of its receipts, which must be its first transfers without a gap. */
  readonly counts: readonly number[];
  readonly hasGaps: boolean;
}

const ACCOUNTS = Array.from({ length: 1000 }, (_, index) => `account:${index}`);
const OPENING_BALANCE = 1000;
const WRITERS = [0, 1, 2, 3];
/** Transfers of each writer after it has noticed a FLUSHALL. A restore must not have them. */
const LATE_TRANSFERS = 20;

async function open(redis: Redis): Promise<object> {
  await redis.mset(Object.fromEntries(ACCOUNTS.map((account) => [account, OPENING_BALANCE])));
  return {};
}

async function transfer(redis: Redis, writer: number): Promise<TransferReport["times"][number]> {
  const times: [number, number][] = [];
  for (let lateCount = 0; lateCount < LATE_TRANSFERS; ) {
    const [from = "", to = ""] = [0, 1].map(() => ACCOUNTS[randomInt(ACCOUNTS.length)]);
    const amount = randomInt(1, 100);
    const sentMs = Date.now();
    const receipt = `${times.length} ${from} ${to} ${amount}`;
    const replies = await redis
      .multi()
      .decrby(from, amount)
      .incrby(to, amount)
      .rpush(`receipts:${writer}`, receipt)
      .exec();
    const [error, receiptCount] = replies?.at(-1) ?? [new Error("the transaction was aborted")];
    if (error) throw error;
    if (times.push([sentMs, Date.now()]) !== receiptCount) lateCount++;
  }
  return times;
}

async function audit(redis: Redis): Promise<Audit> {
  const balances = (await redis.mget(ACCOUNTS)).map(Number);
  const lists = await Promise.all(WRITERS.map((writer) => redis.lrange(`receipts:${writer}`, 0, -1)));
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
  const options = JSON.parse(process.argv[3] ?? "{}") as Pick<RedisOptions, "host" | "port" | "username" | "password">;
  // A transfer that was sent twice would spoil the audit.
  const redis = new Redis({ ...options, autoResendUnfulfilledCommands: false });
  return await work(redis).finally(() => redis.disconnect());
}

const verbs: Readonly<Record<string, () => Promise<object>>> = {
  open: () => connected(open),
  transfer: async () => ({
    times: await Promise.all(WRITERS.map((writer) => connected((redis) => transfer(redis, writer)))),
  }),
  audit: () => connected(audit),
};
process.stdout.write(`${JSON.stringify(await verbs[process.argv[2] ?? ""]?.())}\n`);

/**
 * The checks before an import: whether source and target are usable, and which copy method works between them.
 * No probe changes either server. A refusal is an OperatingError `Unfit` that says what is wrong and where.
 */

import { randomUUID } from "node:crypto";
import { RdbWriter, readRdbVersion } from "../../node/base/bytes/rdb-payload.ts";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import { refuseMistake } from "../../node/meta/safety/step-plan.ts";
import type { Side } from "../../operator/redis/address.ts";
import { countKvrocksDatabases } from "../../operator/redis/kvrocks.ts";
import { errorReplyOf, itemsOf, type Server, stringsOf, unlessRefused } from "../../operator/redis/server.ts";
import {
  clusterCommandOf,
  findMasters,
  identify,
  isAtLeast,
  isReplica,
  readInfo,
  type ServerFacts,
} from "../../operator/redis/survey.ts";
import { ASK_RANGES } from "../../operator/redis/table-ranges.ts";
import type { TargetPlan } from "../../operator/redis/writer/values.ts";

export interface Ends {
  readonly source: Server;
  readonly target: Server;
}

export interface Plan extends TargetPlan {
  readonly source: ServerFacts;
  /** The reason why values must be read with type-specific commands. Undefined if DUMP is used. */
  readonly whyByType: string | undefined;
  /** Whether the source answers PEXPIRETIME. */
  readonly hasExpiryTimes: boolean;
}

type Facts = Pick<Plan, Side>;

/** The RDB version of Redis 2.6, which every server with RESTORE accepts. */
export const OLDEST_RDB_VERSION = 6;

/** The SAMPLES argument of MEMORY USAGE. The size of a value with more elements is only estimated. */
export const MEMORY_SAMPLES = 1000;

/** The key for test commands. Its name is random, so that it exists in neither the source nor the target. */
const PROBE_KEY = Buffer.from(`pika-import:probe:${randomUUID()}`);
/** Matches the ACL error for a user who may run the command, but not on that key. */
const KEY_DENIED = /^NOPERM .*to access .*key/;
/**
 * An invalid RDB type, with which RESTORE can be tested without creating a key.
 * The error "Bad data format" then shows that the server has accepted the payload's RDB version.
 */
const NO_TYPE = 99;
const SAMPLE_KEYS = 20;
const SAMPLE_BYTES = 1024 * 1024;

export async function preflight({ source, target }: Ends): Promise<Plan> {
  const facts = { source: await identify(source), target: await identify(target) };
  if (facts.source.product === "Redis" && facts.source.version !== "" && !isAtLeast(facts.source, 2, 8)) {
    throw unfit(`the source is Redis ${facts.source.version}, which has no SCAN: 2.8 or later is needed`);
  }
  await refuseSameData({ source, target }, facts);
  await refuseUnknownDatabase(source, facts.source);
  await refuseUnknownDatabase(target, facts.target);
  const sample = await sampleKeys(source, facts.source);
  const { canRestore, canRename } = await probeTarget(target, facts.target);
  const whyByType = canRestore
    ? await findWhyByType({ source, target }, facts.source, sample)
    : "the target has no RESTORE";
  const mayHaveTimes = facts.source.product === "Pika cluster" || isAtLeast(facts.source, 7);
  const expiryTime = mayHaveTimes ? await source.call(["PEXPIRETIME", PROBE_KEY]).catch(refusal) : "";
  const hasExpiryTimes = typeof expiryTime === "number" || KEY_DENIED.test(String(expiryTime));
  return { ...facts, whyByType, hasExpiryTimes, canRestore, canRename };
}

/** Checks only the target, for an import whose source is not a server. */
export async function preflightTarget(target: Server): Promise<TargetPlan> {
  const facts = await identify(target);
  await refuseUnknownDatabase(target, facts);
  return await probeTarget(target, facts);
}

async function probeTarget(target: Server, facts: ServerFacts): Promise<TargetPlan> {
  const canRestore = await checkTarget(target, facts);
  const canRename = /no such key/i.test(await target.call(["RENAMENX", PROBE_KEY, PROBE_KEY]).then(String, refusal));
  return { target: facts, canRestore, canRename: canRename && !(await hidesRanges(target, facts)) };
}

/**
 * Returns whether the target is a table whose key ranges this user may not read.
 * The import then cannot build a large value under a temporary key and rename it, because it cannot place both keys in one slot.
 */
async function hidesRanges(target: Server, { product, distribution }: ServerFacts): Promise<boolean> {
  if (product !== "Pika cluster" || distribution !== undefined) return false;
  return (await target.call(ASK_RANGES).then(String, refusal)).startsWith("NOPERM");
}

export async function refuseUnknownDatabase(server: Server, { product }: ServerFacts): Promise<void> {
  const { side, database = 0 } = server.address;
  if (product === "Kvrocks" && database > 0 && database >= (await countKvrocksDatabases(server))) {
    throw unfit(
      `the ${side} has no database ${database}: a namespace of Kvrocks is chosen by its token as the password`,
    );
  }
}

/**
 * Refuses if source and target are the same database. That includes an import from a replica into its own master, which would
 * overwrite newer writes.
 */
async function refuseSameData(ends: Ends, facts: Facts): Promise<void> {
  const identities = identifyEnds(ends, facts);
  if (facts.source.product !== "Pika cluster" && !facts.source.isSharded && (await isReplica(ends.source))) {
    for (const side of ["source", "target"] as const) {
      const history = (await readInfo(ends[side], ends[side].entry, "replication")).get("master_replid");
      if (history !== undefined) identities[side] = `${history} ${ends[side].address.database ?? 0}`;
    }
  }
  const describe = (side: Side) => ({ name: ends[side].address.label, identity: identities[side] });
  refuseMistake({ step: "overwrite", effect: "copy keys", victim: describe("target"), source: describe("source") });
}

export function isSamePlace(ends: Ends, facts: Facts): boolean {
  const { source, target } = identifyEnds(ends, facts);
  return source === target;
}

/** Whether the source and the target are databases of one server, cluster or table. */
export function isSameServer(ends: Ends, facts: Facts): boolean {
  return identifyServer(ends.source, facts.source) === identifyServer(ends.target, facts.target);
}

function identifyEnds(ends: Ends, facts: Facts): Record<Side, string> {
  const identifyEnd = (side: Side) => `${identifyServer(ends[side], facts[side])} ${ends[side].address.database ?? 0}`;
  return { source: identifyEnd("source"), target: identifyEnd("target") };
}

/** Identifies a table by its id. Any other server is identified by its cluster's node ids, or else its `run_id`, or else its address. */
function identifyServer({ address, otherNodes }: Server, { info }: ServerFacts): string {
  const ids = otherNodes.map(({ id }) => id).sort();
  return info.get("table_id") || ids.join() || info.get("run_id") || `${address.host}:${address.port}`;
}

/** Returns a few keys of the source. This also checks that each master answers SCAN. */
async function sampleKeys(source: Server, facts: ServerFacts): Promise<readonly Buffer[]> {
  const keys: Buffer[] = [];
  for (const { node } of await findMasters(source, facts)) {
    const page = await source.callAt(node, ["SCAN", 0, "COUNT", SAMPLE_KEYS], 16 * SAMPLE_BYTES);
    keys.push(...stringsOf(itemsOf(page)[1]));
  }
  return keys.slice(0, SAMPLE_KEYS);
}

/** Checks that the target is ready for writes. Returns whether it supports RESTORE. */
async function checkTarget(target: Server, facts: ServerFacts): Promise<boolean> {
  const isCluster = facts.isSharded || facts.product === "Pika cluster";
  const askState = async () => String(await unlessRefused(target.call([clusterCommandOf(facts), "INFO"])));
  if (facts.distribution?.leaders.includes(undefined) || (isCluster && /^cluster_state:fail/m.test(await askState()))) {
    throw unfit("the target is not ready: some of its slots have no leader (cluster_state:fail)");
  }
  if (!isCluster && (await isReplica(target))) throw unfit("the target is a replica: give the address of its master");
  const answer = await probeRestore(target, OLDEST_RDB_VERSION);
  if (answer.includes("Bad data format") || KEY_DENIED.test(answer)) return true;
  if (facts.product !== "Pika cluster") {
    await target.call(["DEL", PROBE_KEY]).catch((error: unknown) => {
      if (!KEY_DENIED.test(errorReplyOf(error))) throw error;
    });
    return false;
  }
  throw unfit(`the target is not ready: ${answer}`);
}

async function findWhyByType(
  { source, target }: Ends,
  facts: ServerFacts,
  sample: readonly Buffer[],
): Promise<string | undefined> {
  if (facts.product === "Kvrocks") return "Kvrocks cannot tell which values are too large for DUMP";
  if ((await unlessRefused(source.call(["DUMP", PROBE_KEY]))) === undefined) return "the source refuses DUMP";
  // Use DUMP only if MEMORY USAGE works. Dumping a huge value would block the source for seconds, and could fill its memory.
  const sizes = await Promise.all(
    [PROBE_KEY, ...sample].map((key) =>
      unlessRefused(source.call(["MEMORY", "USAGE", key, "SAMPLES", MEMORY_SAMPLES])),
    ),
  );
  if (sizes[0] === undefined) return "the source refuses MEMORY USAGE, so values too large for DUMP cannot be detected";
  const key = sample.find((_, index) => Number(sizes[index + 1] ?? SAMPLE_BYTES) < SAMPLE_BYTES / 16);
  const payload = key && (await source.call(["DUMP", key], SAMPLE_BYTES).catch(refusal));
  if (!Buffer.isBuffer(payload)) return undefined;
  const version = readRdbVersion(payload, 0, payload.length);
  if (version === undefined) return "the source's DUMP is not in the format of Redis";
  const isTaken = (await probeRestore(target, version)).includes("Bad data format");
  return isTaken ? undefined : `the target does not take the source's RDB version ${version}`;
}

function probeRestore(target: Server, version: number): Promise<string> {
  return target.call(["RESTORE", PROBE_KEY, 0, new RdbWriter(NO_TYPE).finish(version)]).then(String, refusal);
}

/** Returns the text of a probe's error reply. Rethrows any other failure. */
function refusal(error: unknown): string {
  if (codeOf(error) === "Refused" || codeOf(error) === "TooLarge") return errorReplyOf(error) || messageOf(error);
  throw error;
}

export function unfit(message: string): OperatingError {
  return new OperatingError("Unfit", message);
}

/** Queries a server for its product and version, the nodes and databases that hold its keys, and its key counts. */

import { codeOf, OperatingError } from "../../node/base/errors.ts";
import { refuseOldCluster } from "../../node/meta/old-cluster.ts";
import { splitPassword } from "../../node/meta/tables/combined-password.ts";
import { DATABASE_COUNT } from "../../node/meta/tables/databases.ts";
import { parseAnnounced } from "./address.ts";
import { type Ask, isApproximate, readTableCounts, scanForDatabases, type TableCounts } from "./approximate-counts.ts";
import { countKvrocksDatabases } from "./kvrocks.ts";
import { type ClusterNode, interrupted } from "./link.ts";
import { errorReplyOf, itemsOf, Server, unlessRefused } from "./server.ts";
import { ASK_RANGES, parseRanges, type TableRanges } from "./table-ranges.ts";

/** `Pika` is OpenAtomFoundation/pika, and `Pika cluster` this project. */
export type Product = "Redis" | "Valkey" | "Kvrocks" | "Pika" | "Pika cluster";

export interface ServerFacts {
  readonly product: Product;
  readonly version: string;
  /** Whether the keys are spread over several masters that must be scanned separately, as in Redis Cluster. */
  readonly isSharded: boolean;
  /** The fields of INFO. */
  readonly info: ReadonlyMap<string, string>;
  /** The ranges of a Range table. Undefined for other tables, or if the user lacks permission to read the ranges. */
  readonly distribution?: TableRanges | undefined;
}

/** A master node. To list all keys of a server or cluster, SCAN must run on each of its masters. */
export interface Master {
  readonly node: ClusterNode;
  /**
   * Identifies the server process. A SCAN cursor is valid only while this is unchanged, because Redis has a different key order
   * after each restart.
   */
  readonly identity: string;
}

export interface DatabaseSurvey {
  /** The key count of each database that has keys, by its number. A count of 0 means that the count is unknown. */
  readonly counts: ReadonlyMap<number, number>;
  /** If set, the list of databases is right, but their counts may be too high. */
  readonly isInexact: boolean;
  /** The databases that may have keys too. The user may not select them, and no count shows that they are empty. */
  readonly unchecked: readonly number[];
}

const INFO_BYTES = 4 * 1024 * 1024;
const RANGES_BYTES = 16 * 1024 * 1024;
const SCAN_BYTES = 128 * 1024 * 1024;
const MAX_PROBED_DATABASES = 64;
/** Matches the errors for a command that an ACL, or the `userblacklist` of the original Pika, denies. */
const DENIAL = /NOPERM|NOAUTH|permission/i;
/**
 * The INFO fields that may hold the version, in order of preference. `redis_version` is last, because other products use it for
 * the Redis version that they imitate. Older Kvrocks releases use `version`.
 */
const VERSION_FIELDS = ["pika_version", "valkey_version", "kvrocks_version", "version", "redis_version"];

export async function readInfo(server: Server, node: ClusterNode, section: string): Promise<Map<string, string>> {
  return parseInfoFields(String(await server.callAt(node, ["INFO", section], INFO_BYTES)));
}

export function parseInfoFields(text: string): Map<string, string> {
  return new Map([...text.matchAll(/^(\w+):(.*?)\r?$/gm)].map(([, name = "", value = ""]) => [name, value]));
}

/** Determines the server's product, version and sharding. Also sets `server.otherNodes` to the nodes of its cluster. */
export async function identify(server: Server): Promise<ServerFacts> {
  const info = await readInfo(server, server.entry, "server");
  const mode = info.get("redis_mode") ?? info.get("server_mode");
  if (mode === "sentinel") {
    throw new OperatingError("Unfit", `the ${server.address.side} is a Sentinel: give the address of its master`);
  }
  // Refuse a user with `readFrom: Local`, whose reads may go to a follower that lags.
  // An import that is notified of a changed key could then read the old value, and would leave that value in the target.
  if (info.get("user_read_from") === "local") {
    const remedy = "log in as the table, or as a user without that field";
    throw new OperatingError(
      "Unfit",
      `the ${server.address.side}'s user has readFrom: Local, so its reads can be stale: ${remedy}`,
    );
  }
  const product = productOf(info);
  const version = VERSION_FIELDS.map((field) => info.get(field)).find(Boolean) ?? "";
  if (product === "Pika cluster") {
    refuseOldCluster({ version }, `the ${server.address.side}`);
    return { product, version, isSharded: false, info, distribution: await learnTable(server, { product, info }) };
  }
  // Check `cluster_enabled` too, because some managed clusters report the mode `standalone`.
  const isSharded = mode === "cluster" || (product !== "Pika" && (await isClusterEnabled(server)));
  if (isSharded) await learnNodes(server);
  return { product, version, isSharded, info };
}

/**
 * Returns the name of the table or user that this client's credentials select on a Pika cluster.
 * For the login `admin` it returns the address's table, or else `default`, in which an administrator's connection starts.
 */
export async function findLogin(server: Server): Promise<string> {
  const { user, password } = server.address;
  if (user !== "" && user !== "default") return user === "admin" ? (server.address.table ?? "default") : user;
  const combined = splitPassword(Buffer.from(password));
  if (combined === undefined) return "default";
  // A password like `pika~orders~x` normally logs in as `orders`, but it could also be the literal password of `default`.
  // So ask the server who is logged in.
  // `default` may always run ACL WHOAMI. If the command is refused, the login is therefore the user named in the password.
  return String((await unlessRefused(server.call(["ACL", "WHOAMI"]))) ?? combined.user);
}

async function isClusterEnabled(server: Server): Promise<boolean> {
  return (await unlessRefused(readInfo(server, server.entry, "cluster")))?.get("cluster_enabled") === "1";
}

/**
 * Discovers the nodes of a Pika cluster, and stores them in `server.otherNodes`.
 * Returns the key ranges if the table is a Range table.
 * It is no error if the ACL forbids listing the nodes. The client can work with one node, because every node serves all keys.
 */
async function learnTable(
  server: Server,
  facts: Pick<ServerFacts, "product" | "info">,
): Promise<TableRanges | undefined> {
  const distribution = parseRanges((await unlessRefused(server.call(ASK_RANGES, RANGES_BYTES))) ?? []);
  if (distribution === undefined) await unlessRefused(learnNodes(server, clusterCommandOf(facts)));
  else if (server.otherNodes.length === 0) server.otherNodes = distribution.nodes;
  return distribution;
}

/**
 * Returns the command with which to list the server's nodes: CLUSTER, or PKCLUSTER for a Standalone table, which refuses CLUSTER.
 * A Standalone table can still have several nodes, and the client needs their addresses to reconnect after a failure.
 */
export function clusterCommandOf({ product, info }: Pick<ServerFacts, "product" | "info">): string {
  return product === "Pika cluster" && info.get("redis_mode") === "standalone" ? "PKCLUSTER" : "CLUSTER";
}

export function productOf(info: ReadonlyMap<string, string>): Product {
  if (info.get("server_name") === "pika-cluster") return "Pika cluster";
  if (info.has("pika_version")) return "Pika";
  if (info.has("kvrocks_version") || (info.has("version") && info.has("git_sha1"))) return "Kvrocks";
  return info.has("valkey_version") ? "Valkey" : "Redis";
}

export function isAtLeast({ version }: ServerFacts, major: number, minor = 0): boolean {
  const [first = 0, second = 0] = version.split(".").map((part) => Number.parseInt(part, 10));
  return first > major || (first === major && second >= minor);
}

/**
 * Whether the server is Pika before 4.0. Those versions store each type in a separate database, and expiries in seconds.
 * Their TYPE and EXISTS ignore streams.
 */
export function isPikaBefore4(facts: ServerFacts): boolean {
  return facts.product === "Pika" && !isAtLeast(facts, 4);
}

/**
 * Whether the server is version 4.0 of the original Pika. If a key name contains zero bytes, that version drops everything after
 * the last one.
 */
export function cutsKeysAtZero(facts: ServerFacts): boolean {
  return facts.product === "Pika" && isAtLeast(facts, 4) && !isAtLeast(facts, 4, 1);
}

export async function isReplica(server: Server): Promise<boolean> {
  return (await readInfo(server, server.entry, "replication")).get("role") === "slave";
}

/** Reads CLUSTER NODES, and returns the masters that have slots. Also fills `server.otherNodes` if that is empty. */
async function learnNodes(server: Server, command = "CLUSTER"): Promise<readonly ClusterNode[]> {
  const { entry } = server;
  const lines = String(await server.callAt(entry, [command, "NODES"], INFO_BYTES)).trim();
  const nodes = lines.split("\n").map((line) => {
    const [id = "", announced = "", flags = "", ...rest] = line.trim().split(" ");
    // The line with the flag `myself` describes the node that we are connected to.
    // Keep the address at which we reached it, because it may announce a different one.
    const { host, port } = flags.includes("myself") ? entry : parseAnnounced(announced.replace(/[@,].*/, ""), entry);
    return { node: { host, port, id }, hasSlots: flags.includes("master") && rest.length > 5 };
  });
  if (server.otherNodes.length === 0) server.otherNodes = nodes.map(({ node }) => node).filter(({ port }) => port > 0);
  return nodes.filter(({ hasSlots }) => hasSlots).map(({ node }) => node);
}

/**
 * Returns the nodes on which SCAN must run to list all keys, which are normally all current masters.
 * For a Pika cluster, it returns just one node. SCAN on any node covers the whole table, and a cursor is valid on every node.
 */
export async function findMasters(server: Server, facts: ServerFacts): Promise<readonly Master[]> {
  if (facts.product === "Pika cluster") return [{ node: server.entry, identity: facts.product }];
  const nodes = facts.isSharded ? await learnNodes(server) : [server.entry];
  const identities = await Promise.all(nodes.map((node) => readInfo(server, node, "server")));
  return nodes.map((node, index) => {
    const info = identities[index];
    return { node, identity: `${info?.get("run_id") ?? info?.get("process_id")} ${node.id ?? ""}` };
  });
}

/**
 * Whether the server's key counts may be stale. Pika and Kvrocks count their keys only on request.
 * Their DBSIZE returns the result of the last count, or 0 before the first.
 */
export function hasStaleCounts({ product }: ServerFacts): boolean {
  return product === "Pika" || product === "Kvrocks";
}

/** Sums DBSIZE over all masters. For an approximate table, the result may be too high. Undefined if DBSIZE is refused. */
export async function readKeyCount(server: Server, facts: ServerFacts): Promise<number | undefined> {
  const masters = await findMasters(server, facts);
  const counts = await Promise.all(masters.map(({ node }) => unlessRefused(server.callAt(node, ["DBSIZE"]))));
  return counts.includes(undefined) ? undefined : counts.reduce<number>((sum, count) => sum + Number(count), 0);
}

/** Like `readKeyCount`, but returns 0 for an unknown count. So the result never proves that the server is empty. */
export async function countKeys(server: Server, facts: ServerFacts): Promise<number> {
  return (await readKeyCount(server, facts)) ?? 0;
}

/** Reads the counts of a table with `keyCount: Approximate`. Returns undefined for any other server. */
export async function readApproximateCounts(server: Server, { info }: ServerFacts): Promise<TableCounts | undefined> {
  return isApproximate(info) ? await readTableCounts((command) => server.call(command, INFO_BYTES)) : undefined;
}

/** Finds the databases that have keys. It may send SELECT, so nothing else may use `server` until it returns. */
export async function surveyDatabases(server: Server, facts: ServerFacts): Promise<DatabaseSurvey> {
  const table = await readApproximateCounts(server, facts);
  if (table === undefined) return await countDatabases(server, facts);
  const scan = (own: Server) =>
    scanForDatabases(table, async (database): Promise<Ask> => {
      await own.call(["SELECT", database]);
      return (command) => own.call(command, SCAN_BYTES);
    });
  const { found, unchecked } = table.isExact
    ? { found: [...table.databases.keys()], unchecked: [] }
    : await withOwnConnection(server, scan);
  const counts = new Map(found.map((database) => [database, table.databases.get(database)?.all ?? 0]));
  return { counts, isInexact: !table.isExact, unchecked };
}

/** Runs `work`, which may send SELECT, on a temporary connection. */
function withOwnConnection<Result>(server: Server, work: (own: Server) => Promise<Result>): Promise<Result> {
  const own = new Server(server.address, server.clock);
  own.otherNodes = server.otherNodes;
  return work(own).finally(() => own.close(interrupted("it is not needed")));
}

async function countDatabases(server: Server, facts: ServerFacts): Promise<DatabaseSurvey> {
  if (facts.product === "Pika") return await probeDatabases(server, MAX_PROBED_DATABASES);
  if (facts.product === "Kvrocks") return await probeDatabases(server, await countKvrocksDatabases(server));
  const counts = new Map<number, number>();
  let isShown = true;
  for (const { node } of await findMasters(server, facts)) {
    const text = String(await unlessRefused(server.callAt(node, ["INFO", "keyspace"], INFO_BYTES)));
    isShown &&= /^# Keyspace/im.test(text);
    for (const [name, value] of parseInfoFields(text)) {
      const database = Number(/^db(\d+)$/.exec(name)?.[1]);
      const count = Number(/^keys=(\d+)/.exec(value)?.[1]);
      if (database >= 0 && count > 0) counts.set(database, (counts.get(database) ?? 0) + count);
    }
  }
  if (counts.size === 0 && facts.product === "Pika cluster") return await countTableDatabases(server);
  if (counts.size > 0 || isShown) return { counts, isInexact: false, unchecked: [] };
  return await withOwnConnection(server, (own) => probeDatabases(own, MAX_PROBED_DATABASES));
}

/**
 * Counts the keys in each database of a table for which INFO keyspace shows no keys.
 * INFO cannot prove that the table is empty, because it omits slots whose leader is down or slow.
 * This function uses PIKA KEYSPACE, which waits for every leader or fails.
 * Its reply has two counts per database: all keys, and expiring keys.
 * If the ACL denies that command, each database is probed with SCAN, which is equally reliable.
 */
async function countTableDatabases(server: Server): Promise<DatabaseSurvey> {
  const reply = await unlessRefused(server.call(["PIKA", "KEYSPACE"]));
  if (reply === undefined) return await withOwnConnection(server, (own) => probeDatabases(own, DATABASE_COUNT));
  const numbers = itemsOf(reply).map(Number);
  const counts = new Map(numbers.flatMap((count, at) => (at % 2 === 0 && count > 0 ? [[at / 2, count] as const] : [])));
  return { counts, isInexact: false, unchecked: [] };
}

/**
 * Counts the keys in the selected database that have no TTL. Returns undefined if the server gives no exact count.
 * Keys with a TTL are left out, because servers count them only approximately.
 */
export async function countLastingKeys(server: Server, facts: ServerFacts): Promise<number | undefined> {
  if (hasStaleCounts(facts)) return undefined;
  const { database = 0 } = server.address;
  const approximate = await readApproximateCounts(server, facts);
  if (approximate !== undefined)
    return approximate.isExact ? (approximate.databases.get(database)?.lasting ?? 0) : undefined;
  const ofTable = facts.product === "Pika cluster" ? await unlessRefused(server.call(["PIKA", "KEYSPACE"])) : undefined;
  if (ofTable !== undefined) {
    const [all = 0, expiring = 0] = itemsOf(ofTable).slice(2 * database);
    return Number(all) - Number(expiring);
  }
  let count = 0;
  for (const { node } of await findMasters(server, facts)) {
    const line = (await unlessRefused(readInfo(server, node, "keyspace")))?.get(`db${database}`) ?? "";
    const [counts, all = 0, expiring = 0] = /^keys=(\d+),expires=(\d+)/.exec(line) ?? [];
    // INFO keyspace omits an empty database. But the line is also missing if the server hides that section, or if a slot's leader
    // is slow to answer.
    // So if it is missing, trust the count of 0 only if DBSIZE confirms it.
    if (counts === undefined && (await unlessRefused(server.callAt(node, ["DBSIZE"]))) !== 0) return undefined;
    count += Number(all) - Number(expiring);
  }
  return count;
}

/**
 * Finds the non-empty databases by running SCAN in each. This is for servers whose INFO keyspace is unreliable.
 * It sends SELECT, so nothing else may use `server` until it returns.
 */
async function probeDatabases(server: Server, maxCount: number): Promise<DatabaseSurvey> {
  const counts = new Map<number, number>();
  const unchecked: number[] = [];
  const own = server.address.database ?? 0;
  let selected = own;
  for (let database = 0; database < maxCount; database++) {
    try {
      if (database !== selected) await server.call(["SELECT", database]);
      selected = database;
      const [cursor, keys] = itemsOf(await server.call(["SCAN", 0, "COUNT", 1], INFO_BYTES));
      if (String(cursor) !== "0" || itemsOf(keys).length > 0) counts.set(database, 0);
    } catch (error) {
      if (codeOf(error) !== "Refused") throw error;
      // Any other refusal means that the server has no further database.
      if (selected !== database && !DENIAL.test(errorReplyOf(error))) break;
      unchecked.push(database);
    }
  }
  if (selected !== own) await server.call(["SELECT", own]);
  return { counts, isInexact: false, unchecked };
}

/** Checks whether the import's writes have reached the target's replicas, and whether the target has failed over or restarted. */

import { hash } from "node:crypto";
import { delay } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { ClusterNode } from "../../../operator/redis/link.ts";
import type { Reply } from "../../../operator/redis/reply-parser.ts";
import { askCluster, itemsOf, type Server, unlessRefused } from "../../../operator/redis/server.ts";
import { clusterCommandOf, type ServerFacts } from "../../../operator/redis/survey.ts";
import { ASK_RANGES, parseReplicas } from "../../../operator/redis/table-ranges.ts";
import { type Marker, SLOTS_BYTES, settleAll } from "./target-markers.ts";

/**
 * How safe the target's acknowledged writes are, from least to most.
 * `lagging`: there are replicas, but none has the writes.
 * `memory`: no replica is known, and the leaders have not synced the writes.
 * `disk`: no replica is known, and the leaders have synced them.
 */
const COPIES = ["lagging", "memory", "disk", "someReplicas", "allReplicas"] as const;
type Copies = (typeof COPIES)[number];

export interface ReplicaState {
  readonly copies: Copies;
  /**
   * Redis's replication id, or a table's epoch. A change means that a failover or a restart may have lost writes.
   * It is read after waiting for the replicas, so it also reveals a failover during that wait.
   */
  readonly history: string;
  /** A digest of a table's slot leaders. When it changes, writes that were only on an old leader's disk may be lost. */
  readonly leaders: string;
}

export interface TargetReplicas {
  /**
   * Waits for the replicas, and returns their state.
   * @param markers the marker keys, which must have just been written.
   * @param isOneEnough waits for one replica instead of all.
   */
  read(markers: readonly Marker[], isOneEnough: boolean): Promise<ReplicaState>;
}

const WAIT_MS = 2000;
const OFFSET_POLL_MS = 100;
/**
 * The timeout of WAIT until a follower has confirmed a write for the first time.
 * It is short, because the table may have no followers.
 */
const FIRST_FOLLOWER_MS = 50;

/**
 * Checks the replication of a Redis or Valkey target. WAIT waits only for its own connection's last write, which here is the
 * import's marker key. That suffices, because a replica that has this write also has the earlier writes of all connections.
 */
export class RedisReplicas implements TargetReplicas {
  async read(markers: readonly Marker[], isOneEnough: boolean): Promise<ReplicaState> {
    const masters = await settleAll(markers.map((marker) => this.#readMaster(marker, isOneEnough)));
    const copies = COPIES.find((least) => masters.some((master) => master.copies === least)) as Copies;
    return { copies, history: masters.map(({ history }) => history).join(), leaders: "" };
  }

  async #readMaster({ server, key }: Marker, isOneEnough: boolean): Promise<Omit<ReplicaState, "leaders">> {
    const node = server.nodeOf(key);
    const copies = await waitForReplicas({ server, node }, isOneEnough);
    const info = String(await server.callAt(node, ["INFO", "replication"]));
    return { copies, history: /^master_replid:(\w+)/m.exec(info)?.[1] ?? "" };
  }
}

/** Waits briefly until the replicas of a Redis or Valkey master have the last write that `server` has sent to it. */
export async function waitForReplicas(
  { server, node }: { readonly server: Server; readonly node: ClusterNode },
  isOneEnough = false,
): Promise<Copies> {
  const readInfo = async () => String(await server.callAt(node, ["INFO", "replication"]));
  const replicaCount = (await readInfo()).match(/^slave\d+:.*state=online/gm)?.length ?? 0;
  const wanted = isOneEnough ? 1 : replicaCount;
  const wait = () => unlessRefused(server.callAt(node, ["WAIT", wanted, WAIT_MS]));
  // Skip WAIT if the master has no replicas. If it later restarts and loses writes, the value of its marker key reveals that.
  const count = replicaCount === 0 ? 0 : ((await wait()) ?? (await awaitOffsets(readInfo, wanted, server)));
  return toCopies(Number(count), replicaCount);
}

/** Emulates WAIT for a user who may not run it, by polling the offsets in INFO. A replica reports its offset once a second. */
async function awaitOffsets(readInfo: () => Promise<string>, wanted: number, { clock }: Server): Promise<number> {
  const endMs = clock.monotonicMs() + WAIT_MS;
  const offset = Number(/^master_repl_offset:(\d+)/m.exec(await readInfo())?.[1]);
  for (; ; await delay(clock, OFFSET_POLL_MS)) {
    const replicas = [...(await readInfo()).matchAll(/^slave\d+:.*state=online,offset=(\d+)/gm)];
    const count = replicas.filter(([, reached]) => Number(reached) >= offset).length;
    if (count >= wanted || clock.monotonicMs() >= endMs) return count;
  }
}

/**
 * Checks the replication of a target that is a table. It detects a failover by the cluster's epoch, which every failover raises.
 * Other signs are not reliable for a table:
 * - Connections can survive a failover, because nodes forward commands.
 * - A marker key reveals lost writes only in its own slot, because each slot has its own log.
 */
export class TableReplicas implements TargetReplicas {
  readonly #server: Server;
  readonly #facts: ServerFacts;
  /** How many followers of each slot to wait for: the highest count that WAIT has returned, unless the table now has fewer. */
  #followerCount = 0;
  #last = { history: "", leaders: "" };

  /**
   * @param server a connection that is never used for writes. A table's WAIT covers the writes of all clients and slots only if
   * its own connection has written nothing.
   */
  constructor(server: Server, facts: ServerFacts) {
    this.#server = server;
    this.#facts = facts;
  }

  async read(_markers: readonly Marker[], isOneEnough: boolean): Promise<ReplicaState> {
    const copies = await this.#wait(isOneEnough);
    const info = String(await this.#askCluster("INFO"));
    const history = /^cluster_current_epoch:(\d+)/m.exec(info)?.[1];
    if (history === undefined) throw new OperatingError("Unfit", "the target's CLUSTER INFO shows no epoch");
    const assignedCount = Number(/^pika_followers:(\d+)/m.exec(info)?.[1] ?? Number.POSITIVE_INFINITY);
    this.#followerCount = Math.min(this.#followerCount, assignedCount);
    if (history !== this.#last.history) this.#last = { history, leaders: await this.#readLeaders() };
    return { copies, ...this.#last };
  }

  async #wait(isOneEnough: boolean): Promise<Copies> {
    const server = this.#server;
    const known = this.#followerCount;
    const wait = known === 0 ? [1, FIRST_FOLLOWER_MS] : [isOneEnough ? 1 : known, WAIT_MS];
    const count = Number(await server.call(["WAIT", ...wait]));
    this.#followerCount = Math.max(known, count);
    if (this.#followerCount > 0) return toCopies(count, this.#followerCount);
    const [leaderCount] = itemsOf((await unlessRefused(server.call(["WAITAOF", 1, 0, WAIT_MS]))) ?? []);
    if (leaderCount === 1) return "disk";
    // Make sure that all leaders are up, by sending DBSIZE, which fails otherwise.
    // A crashed leader may have lost writes, and the epoch shows that only once the leader is back.
    await server.call(["DBSIZE"]);
    return "memory";
  }

  #askCluster(subcommand: string): Promise<Reply> {
    return askCluster(
      (command) => this.#server.call([command, subcommand], SLOTS_BYTES),
      clusterCommandOf(this.#facts),
    );
  }

  async #readLeaders(): Promise<string> {
    const asked = this.#facts.distribution ? this.#server.call(ASK_RANGES, SLOTS_BYTES) : this.#askCluster("SLOTS");
    const rows = itemsOf(await asked).map(itemsOf);
    const { leaders } = parseReplicas(rows);
    return hash("sha256", rows.map(([first], index) => `${first} ${leaders[index]?.id}`).join());
  }
}

function toCopies(count: number, replicaCount: number): Copies {
  return count >= replicaCount ? "allReplicas" : count > 0 ? "someReplicas" : "lagging";
}

/**
 * Makes an import's writes durable, as far as its target allows. A table allows that always (operator/redis/table-syncs.ts).
 * Redis and Valkey confirm a sync only from version 7.2 on, and only with an append-only file.
 * Any other server's durability is its owner's choice, so it gets a notice and does not change the exit code.
 */

import { type Check, notMade, PASSED } from "../../node/meta/safety/verdict.ts";
import type { ClusterNode } from "../../operator/redis/link.ts";
import { itemsOf, type Server, unlessRefused } from "../../operator/redis/server.ts";
import { findMasters, isAtLeast, readInfo, type ServerFacts } from "../../operator/redis/survey.ts";
import { SYNC_WAIT_MS, TableSyncs } from "../../operator/redis/table-syncs.ts";
import { waitForReplicas } from "./settle/target-replicas.ts";

/** A connection through which an import has written to one master. */
export interface Writer {
  readonly server: Server;
  readonly node: ClusterNode;
}

export class TargetSyncs {
  /** Not made if the target is an asynchronous table whose user may not run WAITAOF, or after `noteUnchecked`. */
  check: Check = PASSED;
  readonly #observer: Server;
  readonly #facts: ServerFacts;
  readonly #table: TableSyncs | undefined;
  readonly #notices = new Set<string>();
  #takenCount = 0;
  /** Why a server that is not a table has not confirmed a sync. It is not asked again. */
  #blocker: string | undefined;

  /**
   * @param observer a connection to the target that never writes.
   * @param isResumed whether an earlier run has written keys that this run will not write again.
   */
  constructor(observer: Server, facts: ServerFacts, isResumed = false) {
    this.#observer = observer;
    this.#facts = facts;
    const warn = (line: string) => void this.#notices.add(line);
    if (facts.product === "Pika cluster") this.#table = new TableSyncs((command) => observer.call(command), warn);
    else if (isResumed) this.#blocker = "an earlier run wrote some of them";
  }

  /** Returns the lines to print about the copies that the target has not confirmed. It returns each line only once. */
  takeNotices(): readonly string[] {
    const problem = `the target has not confirmed that the keys are on its disk, because ${this.#blocker}`;
    if (this.#blocker !== undefined)
      this.#notices.add(`note: ${problem}; a power cut can lose them until it has saved them`);
    const lines = [...this.#notices].slice(this.#takenCount);
    this.#takenCount = this.#notices.size;
    return lines;
  }

  /** Whether the target is a table that cannot be synced, because its user lacks a permission. */
  async isRefused(): Promise<boolean> {
    return (await this.#table?.isRefused()) === true;
  }

  /** Whether the target is a table that does not show its failovers to this user. */
  async isHistoryHidden(): Promise<boolean> {
    return (await this.#table?.isHistoryHidden()) === true;
  }

  /** Records that the target may have lost writes that the import will not check again. */
  noteUnchecked(): void {
    this.check = notMade("whether the target has kept the last keys, because it kept failing over; import again");
  }

  /** Returns a text that changes whenever the target may have lost writes. */
  async readHistory(): Promise<string> {
    return `${await this.#table?.readHistory()} ${this.#observer.interruptionCount}`;
  }

  /**
   * Waits until the writes so far are on the target's disks. @throws OperatingError `Interrupted` if a table has not synced in time.
   * @param writers needed unless the target is a table. Redis waits only for the last write of the connection that asks.
   */
  async sync(writers: readonly Writer[] = []): Promise<void> {
    if (this.#table === undefined) await Promise.all(writers.map((writer) => this.#syncMaster(writer)));
    else if (!(await this.#table.sync()))
      this.check = notMade("whether the keys are on the target's disks; allow its user WAITAOF, and import again");
  }

  /** Like `sync`, for a client that has written to any master. It also waits for the replicas of Redis and Valkey. */
  async syncWritesOf(server: Server): Promise<void> {
    if (this.#table !== undefined) return await this.sync();
    if (server.interruptionCount > 0) this.#blocker ??= "a connection to it broke";
    const masters = this.#isRedis && this.#facts.isSharded ? await findMasters(server, this.#facts) : [];
    // The client reaches one of the masters under two addresses: that of the URL, and the announced one.
    const writers = [server.entry, ...masters.map(({ node }) => node)].map((node) => ({ server, node }));
    await this.sync(writers);
    const copies = this.#isRedis ? await Promise.all(writers.map((one) => unlessRefused(waitForReplicas(one)))) : [];
    if (copies.includes("lagging") || copies.includes("someReplicas"))
      this.#notices.add(
        "warning: a replica of the target has not confirmed the last writes, so a failover can lose them",
      );
  }

  get #isRedis(): boolean {
    return this.#facts.product === "Redis" || this.#facts.product === "Valkey";
  }

  async #syncMaster({ server, node }: Writer): Promise<void> {
    // Do not just try the command, because a proxy may close the connection on one that it does not know.
    if (!this.#isRedis || !isAtLeast(this.#facts, 7, 2)) this.#blocker ??= "it lacks WAITAOF";
    if (this.#blocker !== undefined) return;
    if ((await unlessRefused(readInfo(server, node, "persistence")))?.get("aof_enabled") === "0") {
      this.#blocker ??= "it has no append-only file";
      return;
    }
    const reply = await unlessRefused(server.callAt(node, ["WAITAOF", 1, 0, SYNC_WAIT_MS]));
    if (reply === undefined) this.#blocker ??= "it refuses WAITAOF";
    else if (itemsOf(reply)[0] !== 1) this.#blocker ??= `it has not synced within ${SYNC_WAIT_MS / 1000} s`;
  }
}

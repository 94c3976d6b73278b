/**
 * Enforces the quotas of a node's tables. It follows the topology, exchanges reports with the other nodes, and verifies the sizes
 * of replicas. No manager takes part. If no table has a quota, it runs no timer and sends nothing.
 */

import { every, type Timer } from "../base/clock.ts";
import { OperatingError } from "../base/errors.ts";
import type { Service } from "../base/lifecycle.ts";
import { Pace } from "../base/time/pace.ts";
import type { Topic } from "../calls/bus.ts";
import type { TableId } from "../meta/ids.ts";
import { isMetered } from "../meta/tables/table-quota.ts";
import type { SlotShard } from "../shard/slot-shard.ts";
import { type QuotaMessage, quotaCodec } from "../wire/bus/quota.ts";
import { LimitedTable } from "./limited-table.ts";
import type { QuotaWorld } from "./quota-world.ts";

const TICK_MS = 100;
/** The longest time that writers wait for another leader to confirm a size report. */
const CONFIRM_MS = 500;
/** The pause between two searches for replicas with an unverified size. */
const VERIFY_PAUSE_MS = { usual: 1000, afterFailure: 60_000 };

export interface QuotasOptions {
  /** The total memory that all tables may use to track key accesses for LRU or LFU eviction. */
  readonly sketchBytes: number;
}

export class Quotas implements Service {
  readonly #options: QuotasOptions;
  readonly #world: QuotaWorld;
  readonly #topic: Topic<readonly QuotaMessage[]>;
  readonly #tables = new Map<TableId, LimitedTable>();
  /** The tables whose quota report will be sent to the other nodes at the end of this turn. */
  readonly #due = new Set<LimitedTable>();
  /** The tables that wait for the other leaders to confirm a report. */
  readonly #confirming = new Set<LimitedTable>();
  readonly #stopped = new AbortController();
  #timer: Timer | undefined;
  #verifying: Promise<void> | undefined;
  #verifyAtMs = 0;
  #stopping: Promise<unknown> = Promise.resolve();

  /** Construct this before the node opens its peer links. */
  constructor(options: QuotasOptions, world: QuotaWorld) {
    this.#options = options;
    this.#world = world;
    this.#topic = world.calls.bus.open("quota", quotaCodec, {
      take: (from, messages) => {
        for (const message of messages) this.#tables.get(message.table)?.noteReport(from, message);
      },
      greet: () => {
        for (const table of this.#tables.values()) table.size?.repeatAll();
      },
      forget: (peer) => {
        for (const table of this.#tables.values()) table.size?.forget(peer);
      },
    });
  }

  get tables(): readonly LimitedTable[] {
    return [...this.#tables.values()];
  }

  async start(): Promise<void> {
    this.#world.calls.tables.onUpdate(() => this.#followTables());
    this.#followTables();
  }

  async stop(): Promise<void> {
    this.#stopped.abort(new OperatingError("Stopping", "the node stops"));
    this.#followTables();
    await Promise.all([this.#stopping, this.#verifying]);
  }

  #followTables(): void {
    const { calls, shards, clock } = this.#world;
    const limited = this.#stopped.signal.aborted ? [] : calls.tables.all().filter(({ quota }) => isMetered(quota));
    const wanted = new Set(limited);
    for (const table of this.tables.filter(({ view }) => !wanted.has(view))) {
      this.#tables.delete(table.view.id);
      table.view.limits = undefined;
      shards.setQuota(table.view.id, undefined);
      this.#stopping = Promise.all([this.#stopping, table.stop()]).then(() => undefined);
    }
    for (const view of limited) {
      const table = this.#tables.get(view.id) ?? new LimitedTable(view, this.#world, (due) => this.#reportSoon(due));
      if (view.limits === undefined) shards.setQuota(view.id, table);
      this.#tables.set(view.id, table);
      view.limits = table;
      table.configure();
    }
    if (limited.length > 0) this.#timer ??= every(clock, TICK_MS, () => this.#tick());
    else {
      this.#timer?.cancel();
      this.#timer = undefined;
    }
  }

  #tick(): void {
    const nowMs = this.#world.clock.monotonicMs();
    const { tables } = this;
    const sketchCount = tables.filter(({ size }) => size?.evictor?.ranking.sketch && size.ledKeyCount > 0).length;
    for (const table of tables) {
      table.tick(nowMs, this.#options.sketchBytes / Math.max(1, sketchCount));
      for (const [leader, reads] of table.takeFollowerReads() ?? []) this.#topic.send(leader, [reads]);
    }
    this.#report(tables);
    if (this.#verifying !== undefined || nowMs < this.#verifyAtMs) return;
    this.#verifying = this.#verifySizes().then((pauseMs) => {
      this.#verifying = undefined;
      this.#verifyAtMs = this.#world.clock.monotonicMs() + pauseMs;
    });
  }

  #reportSoon(table: LimitedTable): void {
    if (this.#due.size === 0) this.#world.calls.turn.atEnd(this.#reportDue);
    this.#due.add(table);
  }

  readonly #reportDue = (): void => {
    const due = [...this.#due].filter((table) => table.view.limits === table);
    this.#due.clear();
    this.#report(due);
    this.#world.calls.bus.flush();
  };

  #report(tables: readonly LimitedTable[]): void {
    const reports = tables.filter(({ hasUnreported }) => hasUnreported).map((table) => table.takeReport());
    if (reports.length > 0) this.#topic.broadcast(reports);
    for (const table of tables) this.#confirm(table);
  }

  /**
   * Asks the other leaders to confirm the last report. The bus delivers in order, so the reply to an empty request proves that
   * the report arrived.
   */
  #confirm(table: LimitedTable): void {
    const { size } = table;
    const sizeBytes = size?.ledger.unconfirmedBytes ?? 0;
    if (size === undefined || sizeBytes === 0 || this.#confirming.has(table)) return;
    this.#confirming.add(table);
    const { promise, resolve } = Promise.withResolvers<unknown>();
    const timer = this.#world.clock.after(CONFIRM_MS, () => resolve(undefined));
    void Promise.all(table.otherLeaders().map((leader) => this.#topic.ask(leader, []))).then(resolve);
    void promise.then(() => {
      timer.cancel();
      this.#confirming.delete(table);
      if (table.size === size) size.confirm(sizeBytes);
    });
  }

  /**
   * Recounts the data of each replica whose size is not verified yet, one replica at a time.
   * Returns how many milliseconds to wait before the next call, which retries any replica that failed.
   */
  async #verifySizes(): Promise<number> {
    const { shards, engine, fatal } = this.#world;
    const { signal } = this.#stopped;
    const isDue = (shard: SlotShard) =>
      shard.quota !== undefined && !shard.isClosed && !shard.data.space.isSizeVerified;
    const sized = this.tables.filter(({ size }) => size !== undefined);
    const pace = new Pace(engine.account, "check");
    let pauseMs = VERIFY_PAUSE_MS.usual;
    const due = sized.flatMap(({ view }) => [...shards.ofTable(view.id)].filter(isDue));
    // Verify leaders first, because eviction waits for their verified sizes.
    for (const shard of due.sort((one, other) => Number(other.isLeading) - Number(one.isLeading))) {
      if (signal.aborted || !isDue(shard)) continue;
      await engine.verifySize(shard.data.space, signal).catch((error: unknown) => {
        if (!(error instanceof OperatingError)) fatal(error);
        pauseMs = VERIFY_PAUSE_MS.afterFailure;
      });
      await pace.nextSlice();
    }
    return pauseMs;
  }
}

/**
 * Leader election among the managers. Each manager takes a lease from the metadata store and registers its address under it.
 * It then tries to create the leader key under the same lease. The key's creation revision is the winner's fencing token.
 *
 * Invariants
 * 1. `isLeading` is true only while the lease is valid by the local monotonic clock.
 *    The TTL is counted from when the last successful renewal was sent.
 * 2. A manager that has lost its lease must take a new one, and write the leader key under it, before it leads again.
 * 3. Writes never rely on `isLeading` alone: every transaction checks the fencing token.
 */

import { type Clock, every, type Timer } from "../../node/base/clock.ts";
import { messageOf, OperatingError } from "../../node/base/errors.ts";
import type { Service } from "../../node/base/lifecycle.ts";
import type { Logger } from "../../node/base/log.ts";
import type { MetadataKeys } from "./store/keys.ts";
import type { MetadataLease, MetadataStore, MetadataWatch } from "./store/metadata-store.ts";
import { decodeRecord, encodeRecord, type ManagerAddress } from "./store/records.ts";

export interface ElectionOptions {
  readonly self: ManagerAddress;
  /** The lease's TTL. It must be a whole number of seconds, at least one. */
  readonly leaseTtlMs: number;
}

export interface ElectionDeps {
  readonly store: MetadataStore;
  readonly keys: MetadataKeys;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called with the fencing token when this manager becomes the leader. */
  readonly onElected: (token: number) => void;
  /** Called when this manager stops being the leader. */
  readonly onDeposed: () => void;
  /** Called when the leading manager or the list of managers changes. */
  readonly onMembers: () => void;
}

/** The number of renewals per lease TTL. Two in a row may fail without losing the lease. */
const RENEWALS_PER_LEASE = 4;

/**
 * The timeout for revoking the election lease when the manager stops. When a whole cluster shuts down, etcd may stop first.
 * Without a timeout, the manager would then hang until it is killed.
 */
const STOP_TIMEOUT_MS = 2000;

/**
 * A manager that loses its election lease twice within this time is probably too slow to renew it, for example for lack of CPU.
 * For the next `STARVED_FOR_MS`, it uses the longer lease TTL `STARVED_TTL_MS`.
 */
const STARVED_WITHIN_MS = 60_000;
const STARVED_TTL_MS = 6000;
const STARVED_FOR_MS = 600_000;
/** How often the warning about an unreachable store is repeated. */
const WARN_EVERY_MS = 60_000;

export class Election implements Service {
  readonly #options: ElectionOptions;
  readonly #deps: ElectionDeps;
  #lease: MetadataLease | undefined;
  #validUntilMs = Number.NEGATIVE_INFINITY;
  /** The lease under which this manager last wrote the leader key. */
  #keyLease: MetadataLease | undefined;
  #token: number | undefined;
  #leader: ManagerAddress | undefined;
  #managers: readonly ManagerAddress[] = [];
  #highestEpoch = 0;
  /** The open watches, by key prefix. */
  readonly #watches = new Map<string, MetadataWatch>();
  #timer: Timer | undefined;
  #expiry: Timer | undefined;
  #round: Promise<void> | undefined;
  #isAnotherRoundWanted = false;
  #storeFault: string | undefined;
  #isRunning = false;
  #isCandidate = false;
  #lostMs = Number.NEGATIVE_INFINITY;
  #starvedUntilMs: number | undefined;
  #warnedMs = Number.NEGATIVE_INFINITY;

  constructor(options: ElectionOptions, deps: ElectionDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  /** Whether this manager has won the election, and its lease has not expired according to the local clock. */
  get isLeading(): boolean {
    return this.#token !== undefined && this.#deps.clock.monotonicMs() < this.#validUntilMs;
  }

  /** The leader as it was last seen; undefined while there is none. */
  get leader(): ManagerAddress | undefined {
    return this.isLeading ? this.#options.self : this.#leader;
  }

  get managers(): readonly ManagerAddress[] {
    return this.#managers;
  }

  /** The highest epoch that this manager has seen in the store. Metadata that lack it were restored. */
  get highestEpoch(): number {
    return this.#highestEpoch;
  }

  /** A message that says why the metadata store is unreachable. Undefined while the store answers. */
  get storeFault(): string | undefined {
    return this.#storeFault;
  }

  async start(): Promise<void> {
    this.#isRunning = true;
    this.#isCandidate = true;
    this.#runSoon();
  }

  async stop(): Promise<void> {
    if (!this.#isRunning) return;
    this.#isRunning = false;
    this.#timer?.cancel();
    for (const watch of this.#watches.values()) watch.close();
    await this.withdraw();
  }

  /** Steps down and stops campaigning permanently, but keeps tracking which manager leads. */
  async withdraw(): Promise<void> {
    if (!this.#isCandidate) return;
    this.#isCandidate = false;
    this.#expiry?.cancel();
    this.#stepDown("stopping");
    await this.#revokeLease();
  }

  /** Revokes the lease, so that the other managers need not wait for it to expire. Gives up if the store does not answer in time. */
  async #revokeLease(): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.#deps.clock.after(STOP_TIMEOUT_MS, resolve);
    const revokeLease = async (): Promise<void> => {
      await this.#round;
      await this.#lease?.revoke();
    };
    await Promise.race([revokeLease().catch(() => undefined), promise]);
    timer.cancel();
  }

  /** Gives up leadership, because a transaction showed that another manager leads, or because the state cannot be read. */
  resign(reason: string): void {
    this.#stepDown(reason);
    const lease = this.#lease;
    this.#lease = undefined;
    lease?.revoke().catch(() => undefined);
    this.#runSoon();
  }

  #runSoon(): void {
    if (!this.#isRunning) return;
    if (this.#round !== undefined) {
      this.#isAnotherRoundWanted = true;
      return;
    }
    this.#timer?.cancel();
    const nextMs = this.#deps.clock.monotonicMs() + this.#options.leaseTtlMs / RENEWALS_PER_LEASE;
    this.#round = this.#runRound().finally(() => {
      this.#round = undefined;
      if (!this.#isRunning) return;
      if (this.#isAnotherRoundWanted) {
        this.#isAnotherRoundWanted = false;
        this.#runSoon();
      } else {
        // Count the wait from the start of this election round, so that a slow store does not delay the next lease renewal.
        const waitMs = Math.max(0, nextMs - this.#deps.clock.monotonicMs());
        this.#timer = this.#deps.clock.after(waitMs, () => this.#runSoon());
      }
    });
  }

  async #runRound(): Promise<void> {
    const { logger, clock } = this.#deps;
    // This election round can hang on an unresponsive etcd member for a whole lease TTL.
    // A separate timer keeps renewing the lease through the other members meanwhile.
    const renewals = every(clock, this.#options.leaseTtlMs / RENEWALS_PER_LEASE / 2, () => {
      if (this.#isCandidate && clock.monotonicMs() < this.#validUntilMs) this.#keepAlive().catch(() => undefined);
    });
    try {
      if (this.#isCandidate) await (this.#lease === undefined ? this.#takeLease() : this.#keepAlive());
      await this.#refreshLeader();
      await this.#readEpoch();
      this.#storeFault = undefined;
      if (clock.monotonicMs() > (this.#starvedUntilMs ?? Number.POSITIVE_INFINITY)) {
        this.#starvedUntilMs = undefined;
        this.resign("it is returning to a short lease");
      }
    } catch (error) {
      if (error instanceof OperatingError && error.code === "LeaseLost") {
        this.#noteLoss();
      } else {
        const shouldWarn = this.#storeFault === undefined || clock.monotonicMs() - this.#warnedMs >= WARN_EVERY_MS;
        this.#storeFault = messageOf(error);
        if (!shouldWarn) return;
        this.#warnedMs = clock.monotonicMs();
        logger.warn({ error: this.#storeFault }, "could not reach the metadata store");
      }
    } finally {
      renewals.cancel();
    }
  }

  #noteLoss(): void {
    const nowMs = this.#deps.clock.monotonicMs();
    if (nowMs - this.#lostMs < STARVED_WITHIN_MS && this.#options.leaseTtlMs < STARVED_TTL_MS) {
      this.#starvedUntilMs = nowMs + STARVED_FOR_MS;
      this.#deps.logger.warn({ ttlMs: STARVED_TTL_MS }, "this manager keeps losing its lease, and takes a longer one");
    }
    this.#lostMs = nowMs;
    this.#lease = undefined;
    this.#stepDown("the lease was lost");
    this.#isAnotherRoundWanted = true;
  }

  /** Takes a lease, and registers this manager's address under it. */
  async #takeLease(): Promise<void> {
    const { store, keys, clock } = this.#deps;
    const sentMs = clock.monotonicMs();
    const lease = await store.grantLease(
      this.#starvedUntilMs === undefined ? this.#options.leaseTtlMs : STARVED_TTL_MS,
    );
    const value = encodeRecord("manager", this.#options.self);
    const key = keys.manager(this.#options.self.id);
    try {
      await store.commit({ compares: [], writes: [{ kind: "put", key, value, lease }] });
    } catch (error) {
      // Registering the address failed, so revoke the lease and let the next election round take a new one.
      // If the lease were kept, that round would only renew it and never register the address.
      lease.revoke().catch(() => undefined);
      throw error;
    }
    this.#lease = lease;
    this.#holdUntil(sentMs + lease.ttlMs);
  }

  /** Renews the lease. Renewals may overlap, and their replies may arrive in any order. */
  async #keepAlive(): Promise<void> {
    const lease = this.#lease;
    if (lease === undefined) return;
    const untilMs = this.#deps.clock.monotonicMs() + lease.ttlMs;
    await lease.keepAlive();
    if (lease === this.#lease && untilMs > this.#validUntilMs) this.#holdUntil(untilMs);
  }

  #holdUntil(untilMs: number): void {
    const { clock } = this.#deps;
    this.#validUntilMs = untilMs;
    this.#expiry?.cancel();
    if (!this.#isCandidate) return;
    this.#expiry = clock.after(Math.max(0, this.#validUntilMs - clock.monotonicMs()), () =>
      this.#stepDown("the lease was not renewed in time"),
    );
  }

  /** Reads the current leader and the list of managers, and campaigns if there is no leader. */
  async #refreshLeader(): Promise<void> {
    const { store, keys } = this.#deps;
    const { entries, revision } = await store.list(keys.managers);
    this.#managers = entries
      .map((entry) => decodeRecord("manager", entry))
      .toSorted((a, b) => (a.url < b.url ? -1 : 1));
    const current = await store.get(keys.leader);
    this.#watchFrom(revision);
    if (current === undefined) {
      this.#leader = undefined;
      this.#stepDown("the leader's key is gone");
      await this.#campaign(0);
    } else {
      this.#leader = decodeRecord("manager", current);
      // The leader key can be ours without our knowing it, if the reply to our write was lost.
      // It cannot be left over from an earlier process, because a manager gets a new id at each start.
      const isMine = this.#leader.id === this.#options.self.id;
      if (current.createdRevision !== this.#token) this.#stepDown("another manager was elected");
      if (isMine && this.#token === undefined) await this.#leadAgain(current.createdRevision);
    }
    this.#deps.onMembers();
  }

  async #readEpoch(): Promise<void> {
    const entry = await this.#deps.store.get(this.#deps.keys.epoch);
    if (entry !== undefined) this.#highestEpoch = Math.max(this.#highestEpoch, decodeRecord("epoch", entry).epoch);
  }

  /**
   * Resumes leading with the same fencing token. Called when the leader key in the store still names this manager.
   * If the key is attached to the current lease, nothing is written, so this works even if the store is full.
   * Otherwise the key is rewritten under the current lease, so that it does not expire with the old lease.
   */
  async #leadAgain(token: number): Promise<void> {
    if (this.#keyLease === this.#lease) this.#lead(token);
    else await this.#campaign(token);
  }

  /**
   * Writes the leader key under the current lease, and leads unless another manager was faster.
   * @param createdRevision the key's creation revision if this manager already owns the key, or 0 if there is no key.
   */
  async #campaign(createdRevision: number): Promise<void> {
    const { store, keys } = this.#deps;
    const lease = this.#lease;
    if (lease === undefined || !this.#isCandidate) return;
    const result = await store.commit({
      compares: [{ key: keys.leader, createdRevision }],
      writes: [{ kind: "put", key: keys.leader, value: encodeRecord("manager", this.#options.self), lease }],
    });
    if (!result.isCommitted || !this.#isCandidate) {
      this.#isAnotherRoundWanted = true;
      return;
    }
    this.#keyLease = lease;
    this.#leader = this.#options.self;
    this.#lead(createdRevision || result.revision);
  }

  #lead(token: number): void {
    if (!this.#isCandidate || this.#deps.clock.monotonicMs() >= this.#validUntilMs) return;
    this.#token = token;
    this.#deps.logger.info({ token }, "elected");
    this.#deps.onElected(token);
  }

  #watchFrom(revision: number): void {
    if (!this.#isRunning) return;
    const { store, keys } = this.#deps;
    for (const prefix of [keys.leader, keys.managers]) {
      if (this.#watches.has(prefix)) continue;
      const onLost = () => {
        this.#watches.delete(prefix);
        this.#runSoon();
      };
      const listener = { onChanges: () => this.#runSoon(), onLost };
      this.#watches.set(prefix, store.watch({ prefix, afterRevision: revision }, listener));
    }
  }

  #stepDown(reason: string): void {
    if (this.#token === undefined) return;
    this.#token = undefined;
    this.#deps.logger.info({ reason }, "no longer the leading manager");
    this.#deps.onDeposed();
  }
}

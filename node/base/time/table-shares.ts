/**
 * Weighted fair queueing of the command thread among tables.
 *
 * Each table has a virtual time, which grows by the duration of its commands divided by its weight. The node's virtual time is
 * that of the table served last. A table's *lead* is its virtual time minus the node's, and a negative lead is a *credit*.
 * The waiting table with the smallest lead goes first.
 *
 * Invariants
 * 1. No time is charged twice. If two charges overlap, the overlap goes to the one that ends first.
 * 2. A table that is alone never has a lead.
 * 3. Leads and credits are bounded. A lead also shrinks while the thread executes no commands.
 * 4. Indirect time, such as replay, never starves a table's commands. The table cannot avoid that time by sending less,
 *    so it only raises the cost of the commands, by a bounded factor.
 */

/** The pseudo table id for the administrator's connections. Together they get one table's share of the thread. */
export const ADMINISTRATOR = -1;
/**
 * The pseudo table id for connections that do not belong to a table yet, for example before AUTH. Together they get one table's
 * share of the thread. Their activity never sets `isContended`, or a node with only one active table would count as contended
 * whenever a client connects.
 */
export const NEWCOMERS = 0;

/**
 * Tables count as competing for the thread (`isContended`) for this long after it last switched
 * from one table's work to another's.
 */
const CONTENDED_MS = 10_000;
/**
 * The most thread time that an idle table can save up for later. Without this credit, a garbage collection pause during its next
 * command would put the table over its share and make it wait.
 */
const MAX_CREDIT_MS = 10;
const MAX_LEAD_MS = 1_000;
/**
 * Time spent on a table's socket writes and background work becomes a debt of at most MAX_OWED_MS (`chargeIndirect`).
 * The table's commands pay it off: each is charged extra, by up to OWED_FACTOR times its own duration.
 */
const MAX_OWED_MS = 100;
const OWED_FACTOR = 3;
/**
 * If a table's commands start within this time after the previous charged work ended, the gap is charged to the table too.
 * The event loop spent that gap reading the commands from the socket.
 */
const READ_GAP_MS = 0.02;
/** How long a script or an EXEC may run in one piece while tables compete. */
const CONTENDED_STEP_MS = 5;

export class TableShare {
  readonly id: number;
  /** The scheduling weight. A table without a priority has 1. */
  weight = 1;
  /** The total time charged to the table since the node started. */
  totalMs = 0;
  virtualMs = 0;
  owedMs = 0;
  /** When the table last used the thread for commands or replay, in monotonic ms. */
  activeMs = Number.NEGATIVE_INFINITY;
  /** The number of the table's jobs in the backlog. */
  waitingCount = 0;
  /**
   * `turnMs` is the thread time that the table's commands have used since the backlog last reset it.
   * `turnNumber` is the turn of that reset.
   */
  turnMs = 0;
  turnNumber = -1;

  constructor(id: number) {
    this.id = id;
  }
}

export class TableShares {
  /** Whether more than one table has used the thread recently. Shares are enforced only while this is true. */
  isContended = false;
  readonly #shares = new Map<number, TableShare>();
  #virtualMs = 0;
  #chargedUntilMs = Number.NEGATIVE_INFINITY;
  #lastActive: TableShare | undefined;
  #contendedUntilMs = Number.NEGATIVE_INFINITY;
  /**
   * Used to measure the thread's idle time, which is `nowMs - #idleSinceMs`.
   * `passTime` sets it to the current time, and each command then advances it by the command's duration.
   */
  #idleSinceMs = 0;

  /** How long interruptible work may run before it must yield to other tables. Unlimited while no tables compete for the thread. */
  get stepLimitMs(): number {
    return this.isContended ? CONTENDED_STEP_MS : Number.POSITIVE_INFINITY;
  }

  /**
   * Returns the record of a table's thread time, and creates it on first use.
   * @param id a table id, or one of the pseudo-tables ADMINISTRATOR and NEWCOMERS.
   */
  of(id: number): TableShare {
    let share = this.#shares.get(id);
    if (share === undefined) {
      share = new TableShare(id);
      this.#shares.set(id, share);
    }
    return share;
  }

  has(id: number): boolean {
    return this.#shares.has(id);
  }

  totalMsOf(id: number): number {
    return this.#shares.get(id)?.totalMs ?? 0;
  }

  keepTables(exists: (table: number) => boolean): void {
    for (const { id, waitingCount } of this.#shares.values()) {
      if (id > NEWCOMERS && waitingCount === 0 && !exists(id)) this.#shares.delete(id);
    }
  }

  /**
   * Like `chargeCommands`, but also charges the short gap before `fromMs` in
   * which the commands were read from their socket (READ_GAP_MS).
   */
  chargeInput(share: TableShare, fromMs: number, nowMs: number): void {
    this.chargeCommands(share, fromMs - this.#chargedUntilMs < READ_GAP_MS ? this.#chargedUntilMs : fromMs, nowMs);
  }

  /** Charges the time in which the table's commands were parsed or executed. */
  chargeCommands(share: TableShare, fromMs: number, nowMs: number): void {
    const elapsedMs = this.#take(share, fromMs, nowMs);
    this.noteActive(share, nowMs);
    if (elapsedMs === 0) return;
    share.turnMs += elapsedMs;
    this.#idleSinceMs += elapsedMs;
    const paidMs = Math.min(share.owedMs, OWED_FACTOR * elapsedMs);
    share.owedMs -= paidMs;
    const leadMs = Math.min(MAX_LEAD_MS, this.leadMsOf(share) + (elapsedMs + paidMs) / share.weight);
    share.virtualMs = this.#virtualMs + leadMs;
    if (!this.isContended) this.serve(share);
  }

  /**
   * Records time that the thread spent on the table's socket writes or background work.
   * It becomes a debt (`owedMs`), which makes the table's next commands count as more expensive.
   */
  chargeIndirect(share: TableShare, fromMs: number, nowMs: number): void {
    share.owedMs = Math.min(MAX_OWED_MS, share.owedMs + this.#take(share, fromMs, nowMs));
  }

  noteActive(share: TableShare, nowMs: number): void {
    share.activeMs = nowMs;
    if (share !== this.#lastActive && share.id !== NEWCOMERS) {
      if (this.#lastActive !== undefined) this.#contendedUntilMs = nowMs + CONTENDED_MS;
      this.#lastActive = share;
    }
    this.isContended = nowMs < this.#contendedUntilMs;
  }

  /** Whether another table has commands in the backlog, or has used the thread since `sinceMs`. */
  isWantedBeside(table: number, sinceMs: number): boolean {
    return this.#shares
      .values()
      .some(
        ({ id, waitingCount, activeMs }) => id > NEWCOMERS && id !== table && (waitingCount > 0 || activeMs >= sinceMs),
      );
  }

  /**
   * Returns the table's lead: how much thread time it has used beyond its fair share, divided by its weight.
   * Negative if it has used less than its share.
   */
  leadMsOf(share: TableShare): number {
    return Math.max(-MAX_CREDIT_MS, share.virtualMs - this.#virtualMs);
  }

  /**
   * Records that this table is served now. The node's virtual time advances to the table's, which cancels the table's lead and
   * lowers all other leads by as much. Call it only if no waiting table has a smaller lead.
   */
  serve(share: TableShare): void {
    this.#virtualMs = Math.max(this.#virtualMs, share.virtualMs);
  }

  /**
   * Lets the thread's idle time since the last call reduce every table's lead, which is its use beyond its fair share.
   * The idle time counts as if an imaginary table had used it.
   * @param weight the weight of that imaginary table. Pass Infinity to ignore the idle time.
   */
  passTime(nowMs: number, weight: number): void {
    this.#virtualMs += Math.max(0, nowMs - this.#idleSinceMs) / weight;
    this.#idleSinceMs = nowMs;
  }

  /**
   * Finds a table that should be served before `share`, but has no job queued at the moment.
   * Such a table has used less of its fair share, so its lead is smaller. Of several, returns the most recently active.
   */
  findRival(share: TableShare): TableShare | undefined {
    const leadMs = this.leadMsOf(share);
    let rival: TableShare | undefined;
    for (const other of this.#shares.values()) {
      if (other.waitingCount > 0 || this.leadMsOf(other) >= leadMs) continue;
      if (rival === undefined || other.activeMs > rival.activeMs) rival = other;
    }
    return rival;
  }

  #take(share: TableShare, fromMs: number, nowMs: number): number {
    const elapsedMs = nowMs - Math.max(fromMs, this.#chargedUntilMs);
    if (elapsedMs <= 0) return 0;
    this.#chargedUntilMs = nowMs;
    share.totalMs += elapsedMs;
    return elapsedMs;
  }
}

/**
 * The replicator's operations on the slots of a standby table, and its cached view of their state.
 * Nothing here uses the archive. A failed call throws an error that makes the replicator retry.
 */

import { present } from "../../../node/base/assert.ts";
import type { Clock } from "../../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../../node/base/errors.ts";
import { runLimited } from "../../../node/base/run-limited.ts";
import type { ExpiredCounts, ExpiryMode } from "../../../node/meta/tables/expiry-modes.ts";
import type { CutMark, SourcePosition, StandbySlotStatus } from "../../../node/meta/tables/standby.ts";
import type { StandbySlot } from "../../../node/shard/standby/standby-slot.ts";
import { describeProblem, describeRefusal } from "../core/problems.ts";
import { findLastNumber, isSameMark, isSamePosition, type Part, surveySlots, type TableView } from "../core/survey.ts";
import type { StandbySlots } from "../ports.ts";
import { digestOf } from "./cut-digest.ts";
import { Setback } from "./setback.ts";

const CONCURRENT_CALLS = 32;
/** How long to wait for the followers of all slots together. A lagging follower delays a cut by at most this time. */
const CONFIRM_TIMEOUT_MS = 2000;
/** It takes this many calls of `audit` to cover all slots. */
const AUDIT_SHARES = 4;
const LASTING_REFUSALS: ReadonlySet<string> = new Set(["Unclaimed", "OutOfStep", "EntryTooNew", "BadEntries"]);

export class StandbyTable {
  readonly id: number;
  /** This replicator's claim. `survey` stores it in the slots, and every later write request includes it. */
  claim = 0;
  readonly #clock: Clock;
  readonly #slots: StandbySlots;
  readonly #allSlots: readonly number[];
  #view: TableView | undefined;
  #isViewCurrent = false;
  #hasLostTrack = false;
  #lastNumber = 0;
  /** The position in the source's log that each slot should have. A slot is absent from the map while it is applying a cut. */
  #expected = new Map<number, SourcePosition | undefined>();
  #auditCount = 0;

  constructor(
    { id, slotCount }: { readonly id: number; readonly slotCount: number },
    { clock, slots }: { readonly clock: Clock; readonly slots: StandbySlots },
  ) {
    this.id = id;
    this.#allSlots = Array.from({ length: slotCount }, (_, slot) => slot);
    this.#clock = clock;
    this.#slots = slots;
  }

  /** The last known view of the table, for reports. It may be outdated. */
  get view(): TableView | undefined {
    return this.#view;
  }

  /** The view if it is up to date. Undefined if `survey` must run before the next change. */
  get currentView(): TableView | undefined {
    return this.#isViewCurrent && !this.#hasLostTrack ? this.#view : undefined;
  }

  /** Whether a slot has changed unexpectedly since the last survey, as after a failover or another replicator's claim. */
  get hasLostTrack(): boolean {
    return this.#hasLostTrack;
  }

  get lastNumber(): number {
    return this.#lastNumber;
  }

  drawNumber(): number {
    return ++this.#lastNumber;
  }

  /**
   * Marks the cached view as outdated. Call it before changing the slots, and call `advance` once the change has succeeded.
   * Otherwise `survey` must read the slots' state again.
   */
  beginChange(): void {
    this.#isViewCurrent = false;
  }

  advance(view: TableView): void {
    if (this.#hasLostTrack) return;
    this.#view = view;
    this.#isViewCurrent = true;
  }

  /** Drops the view. Call it when another replicator has taken over the table. */
  forget(): void {
    this.#view = undefined;
    this.#expected.clear();
  }

  async call<T>(slot: number, run: (leader: StandbySlot) => Promise<T>): Promise<T> {
    try {
      return await run(this.#slots.at(this.id, slot));
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error;
      throw new Setback(describeRefusal(slot, error), { isTransient: !LASTING_REFUSALS.has(error.code), cause: error });
    }
  }

  async readStatuses(): Promise<StandbySlotStatus[]> {
    const statuses = new Array<StandbySlotStatus>(this.#allSlots.length);
    await runLimited(this.#allSlots, CONCURRENT_CALLS, async (slot) => {
      statuses[slot] = await this.#readStatus(slot);
    });
    return statuses;
  }

  /**
   * Claims the slots, cleans up after any interrupted cut, and returns the table's state.
   * A cut that all its slots have staged is applied. Other staged parts are discarded.
   * @param limitMs the latest time to which the standby may advance. See `SurveyOptions`.
   */
  async survey(statuses: StandbySlotStatus[], limitMs: number): Promise<TableView> {
    this.beginChange();
    await this.#storeClaim(statuses);
    this.#lastNumber = Math.max(this.#lastNumber, findLastNumber(statuses));
    for (const [slot, { applied }] of statuses.entries()) if (applied === undefined) this.#noteLoss(slot, applied);

    let verdict = surveySlots(statuses, { digestOf, limitMs });
    while (verdict.kind === "finish") {
      if ((await this.confirmParts(verdict.parts)).length > 0) throw lostPart();
      await this.apply(verdict.parts, (slot, status) => {
        statuses[slot] = status;
      });
      verdict = surveySlots(statuses, { digestOf, limitMs });
    }
    const { view, leftovers } = verdict;
    // Wait for the followers to catch up before discarding the unusable parts.
    // A lagging follower may still have the previous cut's part staged.
    // If it became leader, `discard` would erase that part instead.
    if ((await this.confirmParts(leftovers)).length > 0) throw lostPart();
    this.#view = view;
    await runLimited(leftovers, CONCURRENT_CALLS, ({ slot }) =>
      this.call(slot, (leader) => leader.discard(this.claim)),
    );
    this.#expected = new Map(view.positions.entries());
    this.#hasLostTrack = false;
    this.advance(view);
    return view;
  }

  /**
   * Waits up to CONFIRM_TIMEOUT_MS for the followers to replicate the staged parts.
   * Returns the parts that their slots have neither staged nor applied, as after a failover.
   */
  async confirmParts<P extends Part>(parts: readonly P[]): Promise<P[]> {
    await this.#confirm(parts.map(({ slot }) => slot));
    // Check that the parts are still staged, because the leader may have changed since they were sent.
    return this.#findUnstaged(parts);
  }

  async #findUnstaged<P extends Part>(parts: readonly P[]): Promise<P[]> {
    const unstaged: P[] = [];
    await runLimited(parts, CONCURRENT_CALLS, async (part) => {
      const { staged, cut } = await this.#readStatus(part.slot);
      if (!isSameMark(staged?.cut, part.cut) && !isSameMark(cut, part.cut)) unstaged.push(part);
    });
    return unstaged;
  }

  /**
   * Makes each slot apply its staged part.
   * It takes no abort signal, because stopping midway would leave the slots at different cuts.
   */
  apply(parts: readonly Part[], onApplied?: (slot: number, status: StandbySlotStatus) => void): Promise<void> {
    return runLimited(parts, CONCURRENT_CALLS, async ({ slot, cut, last }) => {
      this.#expected.delete(slot);
      const status = await this.call(slot, (leader) => leader.apply(this.claim, cut.number));
      if (!isSamePosition(status.applied, last) || isSameMark(status.staged?.cut, cut)) throw lostPart();
      this.#expected.set(slot, last);
      onApplied?.(slot, status);
    });
  }

  /**
   * Seals all slots at their positions in `view`, and waits until the followers on live nodes have the data and the seals.
   * A lagging follower makes the call fail, unless `acceptsLag` is set.
   */
  async seal(
    view: TableView,
    mark: CutMark,
    { acceptsLag, signal }: { readonly acceptsLag: boolean; readonly signal: AbortSignal },
  ): Promise<void> {
    this.beginChange();
    // Wait for the followers before sealing, because a seal erases the slot's staged part.
    // If a lagging follower became leader, it would need that part to repeat the last `apply`.
    const statuses = await this.#confirmView(view, acceptsLag);
    signal.throwIfAborted();
    const unsealed = this.#allSlots.filter((slot) => statuses[slot]?.sealed === undefined);
    await runLimited(unsealed, CONCURRENT_CALLS, (slot) => this.call(slot, (leader) => leader.seal(this.claim, mark)));
    if ((await this.#confirmView(view, acceptsLag)).some(({ sealed }) => sealed === undefined)) throw lostPart();
  }

  /**
   * Applies the promotion's expiry mode to the sealed slots. `shift` and `drop` change the expiries, and `keep` only counts.
   * Then waits for the followers, as `seal` does.
   * Returns the numbers of expired keys and hash fields, or undefined if the nodes' release cannot count them.
   */
  async retime(
    view: TableView,
    mode: ExpiryMode,
    { acceptsLag, signal }: { readonly acceptsLag: boolean; readonly signal: AbortSignal },
  ): Promise<ExpiredCounts | undefined> {
    const advance = (slot: number) => this.call(slot, (leader) => leader.retime(mode));
    try {
      await runLimited(this.#allSlots, CONCURRENT_CALLS, async (slot) => {
        while (!(await advance(slot)).wasDone) signal.throwIfAborted();
      });
    } catch (error) {
      if (mode === "keep" && error instanceof Setback && codeOf(error.cause) === "EntryTooNew") return undefined;
      throw error;
    }
    await this.#confirmView(view, acceptsLag);
    const sum = { keyCount: 0, fieldCount: 0 };
    // Ask each slot again, because its leader may have changed since the expiries were processed.
    await runLimited(this.#allSlots, CONCURRENT_CALLS, async (slot) => {
      const { wasDone, keyCount, fieldCount } = await advance(slot);
      if (!wasDone) throw lostPart();
      sum.keyCount += keyCount;
      sum.fieldCount += fieldCount;
    });
    return sum;
  }

  /**
   * Checks some of the slots, in rotation, for an unexpected position or claim.
   * Returns true if this call has newly set `hasLostTrack`.
   */
  async audit(): Promise<boolean> {
    const share = this.#auditCount++ % AUDIT_SHARES;
    const slots = this.#allSlots.filter((slot) => slot % AUDIT_SHARES === share && this.#expected.has(slot));
    let hasChanged = false;
    await runLimited(slots, CONCURRENT_CALLS, async (slot) => {
      const hadLostTrack = this.#hasLostTrack;
      await this.#readStatus(slot).catch((error: unknown) => {
        if (!(error instanceof Setback)) throw error;
      });
      hasChanged ||= this.#hasLostTrack && !hadLostTrack;
    });
    return hasChanged;
  }

  /** Reads a slot's status. Sets `hasLostTrack` if the slot has a higher claim or an unexpected position. */
  async #readStatus(slot: number): Promise<StandbySlotStatus> {
    const expected = this.#expected;
    const position = expected.get(slot);
    const wasSteady = expected.has(slot);
    const status = await this.call(slot, (leader) => leader.status());
    if (!wasSteady || expected !== this.#expected || !expected.has(slot) || expected.get(slot) !== position)
      return status;
    if (status.claim > this.claim) this.#hasLostTrack = true;
    else if (!isSamePosition(status.applied, position)) this.#noteLoss(slot, status.applied);
    return status;
  }

  #noteLoss(slot: number, applied: SourcePosition | undefined): void {
    this.#hasLostTrack = true;
    const view = this.#view;
    if (view === undefined) return;
    const isNewlyEmpty = applied === undefined && !view.unfilledSlots.has(slot);
    const unfilledSlots = isNewlyEmpty ? new Set(view.unfilledSlots).add(slot) : view.unfilledSlots;
    this.#view = { ...view, reached: undefined, unfilledSlots };
  }

  async #storeClaim(statuses: StandbySlotStatus[]): Promise<void> {
    const store = async (slot: number): Promise<void> => {
      if (present(statuses[slot], "a slot's status").claim < this.claim)
        statuses[slot] = await this.call(slot, (leader) => leader.claim(this.claim));
    };
    // Claim slot 0 first. If two processes start together,
    // the one with the lower claim then often fails before it has changed anything.
    await store(0);
    await runLimited(this.#allSlots.slice(1), CONCURRENT_CALLS, store);
  }

  /** Waits up to CONFIRM_TIMEOUT_MS for the slots' followers to catch up. Returns the slots in which a follower still lags. */
  async #confirm(slots: readonly number[]): Promise<number[]> {
    const deadlineMs = this.#clock.monotonicMs() + CONFIRM_TIMEOUT_MS;
    const lagging: number[] = [];
    await runLimited(slots, CONCURRENT_CALLS, async (slot) => {
      const timeoutMs = Math.max(1, Math.ceil(deadlineMs - this.#clock.monotonicMs()));
      const { behindCount } = await this.call(slot, (leader) => leader.confirm(timeoutMs));
      if (behindCount > 0) lagging.push(slot);
    });
    return lagging;
  }

  /**
   * Waits for the followers, and returns the slots' statuses. Throws if any slot is not at its position in `view`.
   * Unless `acceptsLag` is set, it also throws if a follower still lags.
   */
  async #confirmView(view: TableView, acceptsLag: boolean): Promise<StandbySlotStatus[]> {
    const lagging = await this.#confirm(this.#allSlots);
    if (lagging.length > 0 && !acceptsLag) {
      const cause = `Followers lag behind their leader in ${lagging.length} of the slots, such as slot ${lagging[0]}`;
      throw new Setback(describeProblem("FollowersBehind", cause));
    }
    const statuses = await this.readStatuses();
    if (statuses.some(({ applied }, slot) => !isSamePosition(applied, view.positions[slot]))) throw lostPart();
    return statuses;
  }
}

export function lostPart(options: { readonly isTransient?: boolean } = {}): Setback {
  return new Setback(describeProblem("SlotUnavailable", "A slot of the standby lost a change in a failover"), options);
}

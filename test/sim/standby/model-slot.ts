/** A model of a standby's slot with one follower. A failover rolls the slot back to any state that the follower might have. */

import { assert, present } from "../../../node/base/assert.ts";
import { type Clock, delay } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { Prng } from "../../../node/base/prng.ts";
import type { CutMark, SourcePosition, StandbySlotStatus } from "../../../node/meta/tables/standby.ts";
import {
  type CopyStager,
  MAX_PIECE_BYTES,
  type RetimingStatus,
  type StagedPiece,
  type StandbyRefusal,
  type StandbySlot,
} from "../../../node/shard/standby/standby-slot.ts";
import { execute } from "./model-source.ts";

interface State {
  readonly claim: number;
  readonly data?: number;
  readonly applied?: SourcePosition;
  readonly cut?: CutMark;
  readonly part?: { cut: CutMark; after: SourcePosition; last: SourcePosition; entries: SourcePosition[] } | undefined;
  readonly sealed?: CutMark;
  /** The number of completed `retime` steps. Each step counts one key. */
  readonly retimed?: number;
}

interface Change {
  readonly state: State;
  readonly acknowledgedMs: number;
  /** The reason, if any, why a failover is allowed to lose this change even though the replicator has moved on. */
  excuse: "copy" | "slow follower" | "follower down" | undefined;
}

interface Copy {
  readonly last: SourcePosition;
  hex: string;
  cut?: CutMark;
}

export const RETIMING_STEPS = 2;
const SNAPSHOT_MS = 1500;
const CONFIRM_POLL_MS = 100;

export class ModelSlot implements StandbySlot {
  follower: "live" | "stuck" | "down" = "live";
  /** If set, every call of `stage` and `stageCopy` is refused with this code. */
  refusal: StandbyRefusal | undefined;
  leaderlessUntilMs = 0;
  readonly #clock: Clock;
  readonly #random: Prng;
  readonly #onChange: () => void;
  #onFollower: State = { claim: 0 };
  #changes: Change[] = [];
  #stream: Buffer[] | undefined;
  #copy: Copy | undefined;
  #term = 0;
  #lastCall: Promise<unknown> = Promise.resolve();

  constructor({ clock, random, onChange }: { clock: Clock; random: Prng; onChange: () => void }) {
    this.#clock = clock;
    this.#random = random;
    this.#onChange = onChange;
  }

  get state(): State {
    return this.#changes.at(-1)?.state ?? this.#onFollower;
  }

  /** The slot's current data and, if entries or a copy are staged, the data after applying them. */
  get possibleData(): (number | undefined)[] {
    const { data, part } = this.state;
    if (this.#copy?.cut !== undefined) return [data, Number.parseInt(this.#copy.hex, 16)];
    return part === undefined ? [data] : [data, this.#due().reduce(execute, data ?? 0)];
  }

  /**
   * Whether the slot is sealed (closed for promotion) on the follower too, or the follower was down when it had to confirm that.
   */
  get isSafelySealed(): boolean {
    this.#replicate();
    return this.#onFollower.sealed !== undefined || this.#changes.some(({ excuse }) => excuse === "follower down");
  }

  /** Whether the leader has sealed the slot, and has timed out waiting for the follower to confirm that. */
  get isSealedWithoutSlowFollower(): boolean {
    return this.#changes.some(({ state, excuse }) => state.sealed !== undefined && excuse === "slow follower");
  }

  /** Fails over to the follower. Returns whether the slot has lost data that no replicator could have protected. */
  failOver(): boolean {
    this.#replicate();
    const lost = this.#changes.splice(this.#random.nextBelow(this.#changes.length + 1));
    const isExcused = lost.some(({ excuse }) => excuse !== undefined) || this.#copy?.cut !== undefined;
    this.#restart(this.state);
    return isExcused;
  }

  /** Empties the slot, as `pika accept-loss` does. */
  empty(): void {
    this.#restart({ claim: 0 });
  }

  status(): Promise<StandbySlotStatus> {
    return this.#run(() => this.#status());
  }

  claim(claim: number): Promise<StandbySlotStatus> {
    return this.#run(() => {
      if (this.state.sealed !== undefined) return this.#status();
      if (claim <= this.state.claim) throw refuse("Unclaimed");
      this.#stream = undefined;
      if (this.#copy?.cut === undefined) this.#copy = undefined;
      this.#log({ claim });
      return this.#status();
    });
  }

  stage({ claim, after, number, bytes, end }: StagedPiece): Promise<void> {
    return this.#run(() => {
      this.#checkHolder(claim);
      assert(bytes.length <= MAX_PIECE_BYTES, "a piece is within its limit");
      if (after.crc !== this.state.applied?.crc) throw refuse("OutOfStep");
      if (number === 0) this.#beginPart([]);
      if (this.#stream?.length !== number) throw refuse("OutOfStep");
      this.#stream.push(bytes);
      if (end === undefined) return;
      const entries = decodeEntries(Buffer.concat(this.#stream));
      assert((entries.at(-1) ?? after).crc === end.last.crc, "a part ends at its last position");
      this.#stream = undefined;
      this.#log({ part: { ...end, after, entries } });
    });
  }

  stageCopy(claim: number, { position }: { readonly position: SourcePosition }): Promise<CopyStager> {
    return this.#run((): CopyStager => {
      this.#checkHolder(claim);
      this.#beginPart(undefined);
      const copy: Copy = { last: position, hex: "" };
      this.#copy = copy;
      const change = (run: () => unknown): Promise<void> =>
        this.#run(() => {
          if (this.#copy !== copy) throw refuse("OutOfStep");
          run();
        });
      return {
        write: (entries) => change(() => Object.assign(copy, { hex: copy.hex + entries.map(({ value }) => value) })),
        finish: (cut) => change(() => Object.assign(copy, { cut })),
        abort: () => change(() => copy.cut ?? this.#forgetPart()),
      };
    });
  }

  apply(claim: number, cutNumber: number): Promise<StandbySlotStatus> {
    return this.#run(async () => {
      this.#checkHolder(claim);
      const { part, cut } = this.state;
      const copy = this.#copy;
      if (copy?.cut?.number === cutNumber) {
        this.#copy = undefined;
        this.#log({ data: Number.parseInt(copy.hex, 16), applied: copy.last, cut: copy.cut }, "copy");
      } else if (part?.cut.number === cutNumber) {
        const term = this.#term;
        this.#execute(this.#due().slice(0, 1));
        await delay(this.#clock, this.#random.nextBelow(30));
        if (term !== this.#term) throw refuse("NotLeading");
        this.#execute(this.#due());
        this.#log({ cut: part.cut, part: undefined });
      } else if (cut?.number !== cutNumber) throw refuse("OutOfStep");
      return this.#status();
    });
  }

  discard(claim: number): Promise<void> {
    return this.#run(() => {
      this.#checkHolder(claim);
      this.#forgetPart();
    });
  }

  seal(claim: number, cut: CutMark): Promise<void> {
    return this.#run(() => {
      if (this.state.sealed !== undefined) return;
      this.#checkHolder(claim);
      this.#forgetPart();
      this.#log({ sealed: cut });
    });
  }

  retime(): Promise<RetimingStatus> {
    return this.#run(() => {
      const { sealed, retimed = 0 } = this.state;
      if (sealed === undefined) throw refuse("OutOfStep");
      if (retimed < RETIMING_STEPS) this.#log({ retimed: retimed + 1 });
      return { wasDone: retimed === RETIMING_STEPS, keyCount: this.state.retimed ?? 0, fieldCount: 0 };
    });
  }

  async confirm(timeoutMs: number): Promise<{ behindCount: number }> {
    const { term, awaited } = await this.#run(() => ({ term: this.#term, awaited: new Set(this.#changes) }));
    for (let leftMs = timeoutMs; ; leftMs -= CONFIRM_POLL_MS) {
      if (term !== this.#term) throw refuse("NotLeading");
      this.#replicate();
      const missing = this.#changes.filter((change) => awaited.has(change));
      if (missing.length === 0) return { behindCount: 0 };
      if (this.follower === "down" || leftMs <= 0) {
        for (const change of missing) change.excuse = this.follower === "down" ? "follower down" : "slow follower";
        return { behindCount: this.follower === "down" ? 0 : 1 };
      }
      await delay(this.#clock, Math.min(leftMs, CONFIRM_POLL_MS));
    }
  }

  #run<T>(call: () => T | Promise<T>): Promise<T> {
    const result = this.#lastCall.then(() => {
      if (this.#clock.monotonicMs() < this.leaderlessUntilMs) throw refuse("NotLeading");
      this.#replicate();
      return call();
    });
    this.#lastCall = result.catch(() => {});
    return result;
  }

  #status(): StandbySlotStatus {
    const { claim, applied, cut, part, sealed } = this.state;
    const copy = this.#copy?.cut && ({ kind: "copy", cut: this.#copy.cut, last: this.#copy.last } as const);
    return {
      claim,
      applied,
      cut,
      staged: copy ?? (part && { kind: "entries", cut: part.cut, last: part.last }),
      sealed,
    };
  }

  #checkHolder(claim: number): void {
    if (this.state.sealed !== undefined) throw refuse("OutOfStep");
    if (claim !== this.state.claim || claim === 0) throw refuse("Unclaimed");
  }

  #beginPart(stream: Buffer[] | undefined): void {
    const { part, applied } = this.state;
    if (part !== undefined && part.after.index !== applied?.index) throw refuse("OutOfStep");
    if (this.refusal !== undefined) throw refuse(this.refusal);
    this.#forgetPart();
    this.#stream = stream;
  }

  #forgetPart(): void {
    this.#stream = undefined;
    this.#copy = undefined;
    this.#log({ part: undefined });
  }

  #due(): SourcePosition[] {
    const { part, applied } = this.state;
    return part?.entries.filter(({ index }) => index > (applied?.index ?? 0)) ?? [];
  }

  #execute(entries: readonly SourcePosition[]): void {
    const applied = entries.at(-1);
    if (applied !== undefined) this.#log({ applied, data: entries.reduce(execute, present(this.state.data, "data")) });
  }

  #log(change: Partial<State>, excuse?: "copy"): void {
    const lagMs = excuse === "copy" ? SNAPSHOT_MS : this.#random.nextBelow(this.#random.nextBelow(4) === 0 ? 900 : 60);
    this.#changes.push({
      state: { ...this.state, ...change },
      acknowledgedMs: this.#clock.monotonicMs() + lagMs,
      excuse,
    });
    this.#onChange();
  }

  #replicate(): void {
    const nowMs = this.#clock.monotonicMs();
    while (this.follower === "live" && (this.#changes[0]?.acknowledgedMs ?? Number.POSITIVE_INFINITY) <= nowMs)
      this.#onFollower = present(this.#changes.shift(), "a change").state;
  }

  #restart(state: State): void {
    this.#onFollower = state;
    this.#changes = [];
    this.#stream = undefined;
    this.#copy = undefined;
    this.#term++;
    // Half of the leader changes are hand-overs, which leave the slot without a leader for no noticeable time.
    this.leaderlessUntilMs = this.#clock.monotonicMs() + this.#random.nextBelow(2) * this.#random.nextBelow(2000);
  }
}

function refuse(code: StandbyRefusal): OperatingError {
  return new OperatingError(code, `refused with ${code}`);
}

function decodeEntries(stream: Buffer): SourcePosition[] {
  const entries: SourcePosition[] = [];
  let offset = 0;
  for (; offset < stream.length; offset += 4 + stream.readUInt32BE(offset)) {
    const field = (number: number): number => stream.readUInt32BE(offset + 4 * number);
    entries.push({ term: field(1), index: field(2), crc: field(3) });
  }
  assert(offset === stream.length, "a part ends with a whole entry");
  return entries;
}

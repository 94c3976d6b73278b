/**
 * What a follower knows about the end of its leader's log, and how old that knowledge is. Pure.
 * A stream's own messages can wait for seconds behind other traffic, so its silence proves nothing.
 * The evidence is the reply to each heartbeat, which names the streams that are behind (streams/behind-streams.ts).
 *
 * Invariants
 * 1. A time is when this node sent the request, on its monotonic clock. So a late reply cannot make old knowledge look new.
 * 2. The leader's log had no entry beyond `index` at `knownMs`. A stream that a reply does not name needs no update.
 */

/** One mark for each heartbeat covers more than FOLLOWER_LAG_MS. A follower that is further behind qualifies for nothing. */
const MAX_MARKS = 12;

/** The last heartbeat that the peer has answered on a link. All streams of the link share one such object. */
export interface HeartbeatAnswer {
  askedMs: number;
  heardMs: number;
  /** Whether the reply waited for so long on its way that it says nothing about the present. */
  isLate: boolean;
}

export const NO_ANSWER: Readonly<HeartbeatAnswer> = {
  askedMs: Number.NEGATIVE_INFINITY,
  heardMs: Number.NEGATIVE_INFINITY,
  isLate: false,
};

export class LeaderEnd {
  /** The highest last index that the leader has reported on this stream, or -1. */
  index = -1;
  readonly #answer: Readonly<HeartbeatAnswer>;
  readonly #openedMs: number;
  #endedMs: number | undefined;
  /** Earlier values of `index` and `knownMs`, oldest first. */
  readonly #marks: { readonly index: number; readonly atMs: number }[] = [];

  /** @param openedMs when the follower asked for the stream. */
  constructor(answer: Readonly<HeartbeatAnswer>, openedMs: number) {
    this.#answer = answer;
    this.#openedMs = openedMs;
  }

  get knownMs(): number {
    return this.#endedMs ?? Math.max(this.#openedMs, this.#answer.askedMs);
  }

  /** Whether the leader's replies still describe this stream, and arrive in time. */
  get isCurrent(): boolean {
    return this.#endedMs === undefined && !this.#answer.isLate;
  }

  /** Records a last index that the leader has reported. For a heartbeat's reply, call it before the shared answer changes. */
  raise(index: number): void {
    if (index <= this.index) return;
    const marks = this.#marks;
    const atMs = this.knownMs;
    if (this.index >= 0 && marks.at(-1)?.atMs !== atMs && marks.push({ index: this.index, atMs }) > MAX_MARKS)
      marks.shift();
    this.index = index;
  }

  /** The leader sends no more entries on this stream, so later replies say nothing about it. */
  end(): void {
    this.#endedMs = this.knownMs;
  }

  /** Returns the last time at which the leader is known to have had no entry beyond `index`, or −Infinity. */
  wholeMs(index: number): number {
    if (this.index >= 0 && index >= this.index) return this.knownMs;
    return this.#marks.findLast((mark) => mark.index <= index)?.atMs ?? Number.NEGATIVE_INFINITY;
  }

  /** Returns how far `index` was behind at the leader's last reply, plus the time since. The reply's own delay does not count. */
  lagMs(index: number, nowMs: number): number {
    return this.knownMs - this.wholeMs(index) + nowMs - Math.max(this.#openedMs, this.#answer.heardMs);
  }
}

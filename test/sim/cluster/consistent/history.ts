/**
 * Checks that the replies to the clients of a consistent table are linearizable.
 * Every write appends a unique token to its keys, so a key's final value gives the order of its writes.
 * The length in a reply gives the command's position in that order. A key's history is linearizable if and only if:
 * - all replies agree with the final value, and
 * - no command has a position before one that a client had already seen when the command was sent.
 */

export interface Write {
  readonly token: string;
  /** The keys that the write appends to. A transaction can have several. */
  readonly keys: readonly string[];
  /** For each key, the greatest length that any client had seen in a reply when this write was sent. */
  readonly floors: readonly number[];
  /** The previous write of the same pipeline. */
  readonly previous: Write | undefined;
  /** The new length of each key according to the reply, or "refused". Undefined while the outcome is unknown. */
  outcome?: readonly number[] | "refused";
  /** The host and the term of the leader that executed the write. */
  executedBy?: string;
}

export interface Read {
  readonly keys: readonly string[];
  readonly floors: readonly number[];
}

function tokensOf(value: string): string[] {
  return value.match(/<\d+>/g) ?? [];
}

export class AppendHistory {
  /** All writes, by token. */
  readonly writes = new Map<string, Write>();
  readonly #fail: (reason: string) => void;
  readonly #floors = new Map<string, number>();
  /** The longest value that a read has returned, by key. */
  readonly #longest = new Map<string, string>();

  constructor(fail: (reason: string) => void) {
    this.#fail = fail;
  }

  beginWrite(keys: readonly string[], previous?: Write): Write {
    const write = { token: `<${this.writes.size}>`, previous, ...this.beginRead(keys) };
    this.writes.set(write.token, write);
    return write;
  }

  beginRead(keys: readonly string[]): Read {
    return { keys, floors: keys.map((key) => this.#floors.get(key) ?? 0) };
  }

  acknowledge(write: Write, lengths: readonly number[]): void {
    write.outcome = lengths;
    for (const [at, key] of write.keys.entries()) {
      const [length = 0, floor = 0] = [lengths[at], write.floors[at]];
      if (length - write.token.length < floor)
        this.#fail(`lost write: ${write.token} made ${key} ${length} bytes long, and it had ${floor} before`);
      this.#raise(key, length);
    }
  }

  /**
   * Checks the reply to a read. `values` must have been read atomically, so they must show each transaction whole or not at all.
   */
  endRead({ keys, floors }: Read, values: readonly string[]): void {
    for (const [at, key] of keys.entries()) {
      const [value = "", floor = 0] = [values[at], floors[at]];
      this.noteCommitted(key, value);
      if (value.length < floor) this.#fail(`stale read: ${key} has ${value.length} bytes, and it had ${floor} before`);
      this.#raise(key, value.length);
      for (const token of keys.length > 1 ? tokensOf(value) : []) {
        const lacking = this.writes
          .get(token)
          ?.keys.find((other) => values[keys.indexOf(other)]?.includes(token) === false);
        if (lacking !== undefined) this.#fail(`half a transaction: ${lacking} lacks ${token}`);
      }
    }
  }

  /**
   * Records a committed value of the key. Writes only append, so of any two committed values one must be a prefix of the other.
   */
  noteCommitted(key: string, value: string): void {
    const longest = this.#longest.get(key) ?? "";
    if (value.startsWith(longest)) this.#longest.set(key, value);
    else if (!longest.startsWith(value)) {
      const known = tokensOf(longest);
      const at = tokensOf(value).findIndex((token, index) => token !== known[index]);
      this.#fail(`vanished read: ${key} had ${known[at]} where it has ${tokensOf(value)[at]}`);
    }
  }

  /** @param last the final value of each key, read after all commands have finished. */
  judge(last: ReadonlyMap<string, string>): void {
    for (const [key, value] of last) {
      const tokens = tokensOf(value);
      if (new Set(tokens).size < tokens.length) this.#fail(`doubled write: ${key} has ${value}`);
      if (!value.startsWith(this.#longest.get(key) ?? "")) this.#fail(`vanished read: ${key} ends as ${value}`);
    }
    const startsOf = ({ keys, token }: Write) => keys.map((key) => last.get(key)?.indexOf(token) ?? -1);
    for (const write of this.writes.values()) {
      const starts = startsOf(write);
      this.#judgeWrite(write, starts);
      if (!starts.includes(-1)) this.#judgePipeline(write, startsOf);
    }
  }

  #judgeWrite({ token, keys, floors, outcome }: Write, starts: readonly number[]): void {
    for (const [at, start] of starts.entries()) {
      const text = `${token} of ${keys[at]}`;
      if (start < 0) {
        if (typeof outcome === "object") this.#fail(`lost write: ${text}`);
        if (starts.some((other) => other >= 0)) this.#fail(`half a transaction: ${text} is missing`);
      } else if (outcome === "refused") this.#fail(`refused write: ${text} was executed`);
      else if (start < (floors[at] ?? 0) || (outcome !== undefined && outcome[at] !== start + token.length))
        this.#fail(`moved write: ${text}`);
    }
  }

  /**
   * Checks that a pipeline's writes took effect in order.
   * If one leader executed two writes, the later one must not survive alone.
   * Across leaders that is allowed: a refused write may be retried at the next leader, after an earlier write has been lost.
   */
  #judgePipeline(write: Write, startsOf: (write: Write) => readonly number[]): void {
    for (let earlier = write.previous; earlier !== undefined; earlier = earlier.previous) {
      const [[start = -1], [laterStart = -1]] = [startsOf(earlier), startsOf(write)];
      if (start < 0 && earlier.executedBy !== undefined && earlier.executedBy === write.executedBy)
        this.#fail(`broken pipeline: ${write.token} is there, and ${earlier.token} is not`);
      if (earlier.keys[0] === write.keys[0] && start > laterStart)
        this.#fail(`broken pipeline: ${write.token} is before ${earlier.token}`);
    }
  }

  #raise(key: string, length: number): void {
    this.#floors.set(key, Math.max(length, this.#floors.get(key) ?? 0));
  }
}

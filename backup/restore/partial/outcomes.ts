/** Counts the outcomes of the keys of a partial restore, and formats the summary. */

import { andMore } from "../../../node/base/text/list-some.ts";
import { formatKeys } from "../../../operator/redis/writer/progress.ts";
import { addMissing, listMissing, type Missing, missingKey, nameKey } from "../missing-keys.ts";

/**
 * What a partial restore did with a key. `kept` means that the key already existed in the target, and was left unchanged.
 * Only a dry run reports `replaced`. A real run counts those keys as `restored`.
 */
export type Outcome = "restored" | "replaced" | "kept" | "expired";

const NAMED_COUNT = 5;

class NamedCount {
  count = 0;
  readonly #names: string[] = [];

  add(database: number, key: Buffer): void {
    if (this.count++ < NAMED_COUNT) this.#names.push(nameKey(database, key));
  }

  /** The first few key names as a suffix for a message, such as `: "a", "b" and 5 more`. Empty if the count is 0. */
  get examples(): string {
    return this.count === 0 ? "" : [`: ${this.#names.join(", ")}`, ...andMore(this.count - NAMED_COUNT)].join(" ");
  }
}

export class Outcomes {
  missing: Missing | undefined;
  readonly #counts: Record<Outcome, NamedCount> = {
    restored: new NamedCount(),
    replaced: new NamedCount(),
    kept: new NamedCount(),
    expired: new NamedCount(),
  };

  note(outcome: Outcome, database: number, key: Buffer): void {
    this.#counts[outcome].add(database, key);
  }

  noteRefused(database: number, key: Buffer, cause: unknown): void {
    this.missing = addMissing(this.missing, missingKey({ database, key }, cause));
  }

  countOf(outcome: Outcome): number {
    return this.#counts[outcome].count;
  }

  describe(isDryRun: boolean): string[] {
    const [restore, keep] = isDryRun ? ["would restore", "would keep"] : ["restored", "kept"];
    const line = (outcome: Outcome, format: (keys: string) => string) => {
      const { count, examples } = this.#counts[outcome];
      return count > 0 || outcome === "restored" ? [`${format(formatKeys(count))}${examples}`] : [];
    };
    return [
      ...line("restored", (keys) => `${restore} ${keys}`),
      ...line("replaced", (keys) => `would replace ${keys} that the target has`),
      ...line("kept", (keys) => `${keep} ${keys} that the target has (--replace overwrites)`),
      ...line("expired", (keys) => `${keys} expired since that moment (--expiries shift or drop restores them)`),
      ...(this.missing === undefined ? [] : listMissing(this.missing)),
    ];
  }
}

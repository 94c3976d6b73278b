/** Decides which keys a partial restore selects, and which slots and log entries of the archive can contain them. */

import { Argv } from "../../../node/base/argv.ts";
import {
  ENTRY_HEADER_BYTES,
  EntryHeader,
  KIND_COMMANDS,
  readCommand,
  readHeader,
  viewOf,
} from "../../../node/binlog/entry.ts";
import {
  type ByteRange,
  type LiteralPrefix,
  matchesAll,
  matchesGlob,
  readLiteralPrefix,
} from "../../../node/datatypes/glob.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { layoutOf, type SlotLayout, slotOf, slotOfPrefix, slotsBetween } from "../../../node/meta/slot.ts";
import { INTERNAL_DATABASE } from "../../../node/meta/tables/databases.ts";
import type { ArchivedTable } from "../../archive/objects.ts";
import { findNamedKeys } from "../core/touched-keys.ts";

interface Pattern extends LiteralPrefix {
  readonly text: string;
  readonly glob: ByteRange;
}

/** The commands that write to another database than their own. */
const CROSSING = /^(move|copy)$/i;

export class Selection {
  readonly databases: readonly number[];
  readonly #patterns: readonly Pattern[];
  readonly #unmatched: Set<Pattern>;
  readonly #header = new EntryHeader();
  readonly #argv = new Argv();

  /**
   * @param patterns an empty list selects every key.
   * @param database undefined selects all databases.
   */
  constructor(patterns: readonly string[], database: number | undefined) {
    this.databases = database === undefined ? Array.from({ length: INTERNAL_DATABASE }, (_, one) => one) : [database];
    this.#patterns = (patterns.length === 0 ? ["*"] : patterns).map((text) => {
      const buf = Buffer.from(text);
      const glob = { buf, start: 0, end: buf.length };
      return { text, glob, ...readLiteralPrefix(glob, buf.length) };
    });
    this.#unmatched = new Set(this.#patterns);
  }

  /** The selected keys, if no pattern has a wildcard. */
  get literals(): Buffer[] | undefined {
    const isLiteral = this.#patterns.every(({ rest }) => rest === "nothing");
    return isLiteral ? this.#patterns.map(({ prefix }) => prefix) : undefined;
  }

  /** The patterns that have not matched any key passed to `take`. */
  get unmatched(): string[] {
    return [...this.#unmatched].map(({ text }) => text);
  }

  /** Whether the key matches any of the patterns. The database is not considered. */
  matches(key: Buffer): boolean {
    return this.#patterns.some((pattern) => isMatch(pattern, key));
  }

  /**
   * Returns whether the key is selected. If so, removes the patterns that match it from `unmatched`.
   * Call it only for keys that existed at the restored moment.
   */
  take(database: number, key: Buffer): boolean {
    if (!this.databases.includes(database) || !this.matches(key)) return false;
    for (const pattern of this.#unmatched) if (isMatch(pattern, key)) this.#unmatched.delete(pattern);
    return true;
  }

  /** The slots that can hold a selected key, in ascending order. */
  findSlots({ slots, bounds }: ArchivedTable): number[] {
    const layout = layoutOf({ slots, firstKeys: bounds?.at(-1)?.firstKeys });
    const found = new Set(this.#patterns.flatMap((pattern) => slotsOf(pattern, layout)));
    return [...found].sort((one, other) => one - other);
  }

  /** Whether a log entry may change a selected key. It is true for any entry that this release cannot read. */
  isChangedBy(buf: Buffer): boolean {
    const [header, argv] = [this.#header, this.#argv];
    const body = { buf, view: viewOf(buf) };
    readHeader(body.view, 0, header);
    if (header.level > MAX_FEATURE_LEVEL) return true;
    if (header.kind !== KIND_COMMANDS) return false;
    for (let left = header.count, at = ENTRY_HEADER_BYTES; left > 0; left--) {
      at = readCommand(body, { at, end: buf.length }, argv);
      const positions = at < 0 ? undefined : findNamedKeys(argv);
      if (positions === undefined) return true;
      if (!positions.some((position) => this.matches(argv.view(position)))) continue;
      if (this.databases.includes(argv.database) || CROSSING.test(argv.text(0))) return true;
    }
    return false;
  }
}

function isMatch({ glob }: Pattern, key: Buffer): boolean {
  return matchesAll(glob) || matchesGlob(glob, { buf: key, start: 0, end: key.length });
}

function slotsOf({ prefix, rest }: Pattern, layout: SlotLayout): number[] {
  const slot = rest === "nothing" ? slotOf(prefix, 0, prefix.length, layout) : slotOfPrefix(layout, prefix);
  return slot === undefined ? slotsBetween(layout, prefix, findEndOf(prefix)) : [slot];
}

/** Returns the exclusive upper bound of the keys with this prefix, such as `ac` for `ab`. Returns undefined if there is no bound. */
function findEndOf(prefix: Buffer): Buffer | undefined {
  const last = prefix.findLastIndex((byte) => byte < 0xff);
  return last < 0 ? undefined : Buffer.concat([prefix.subarray(0, last), Buffer.of((prefix[last] as number) + 1)]);
}

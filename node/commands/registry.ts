/**
 * The list of all data commands, and the registry that looks up a command by name.
 * The registry is an open-addressing hash table.
 * It hashes the name's bytes without regard to case, so a lookup allocates no string.
 * A command with subcommands, such as OBJECT, is called a "container". Its subcommands are looked up by the first two arguments.
 */

import type { Argv } from "../base/argv.ts";
import { assert, present } from "../base/assert.ts";
import { unknownCommandText, unknownSubcommandText, wrongArityText } from "../resp/error-texts.ts";
import { bitmapCommands } from "./bitmap/bitmaps.ts";
import { bloomCommands } from "./bloom/bloom.ts";
import { geoCommands } from "./geo/geo.ts";
import { hashRangeCommands } from "./hash/hash-ranges.ts";
import { hashCommands } from "./hash/hashes.ts";
import { hyperLogLogCommands } from "./hyperloglog/hyperloglogs.ts";
import { jsonCommands } from "./json/json.ts";
import { keyRangeCommands } from "./keys/key-ranges.ts";
import { keyCommands } from "./keys/keys.ts";
import { logCountCommands } from "./keys/log-counts.ts";
import { memoryUsageCommands } from "./keys/memory.ts";
import { patternDeleteCommands } from "./keys/pattern-delete.ts";
import { sortCommands } from "./keys/sort.ts";
import { listCommands } from "./list/lists.ts";
import { stagedPagesCommands } from "./multi-slot/staged-pages.ts";
import { scriptCommands } from "./scripts.ts";
import { setCommands } from "./set/sets.ts";
import { streamCommands } from "./stream/streams.ts";
import { lcsCommands } from "./string/lcs.ts";
import { stringCommands } from "./string/strings.ts";
import type { Command, DataCommand } from "./table/command.ts";
import { sortedSetCommands } from "./zset/sorted-sets.ts";

/** All data commands that clients can send. Add each new family of commands here. */
export const dataCommands: readonly DataCommand[] = [
  ...stringCommands,
  ...keyCommands,
  ...listCommands,
  ...hashCommands,
  ...setCommands,
  ...sortedSetCommands,
  ...geoCommands,
  ...sortCommands,
  ...keyRangeCommands,
  ...hashRangeCommands,
  ...streamCommands,
  ...memoryUsageCommands,
  ...bitmapCommands,
  ...hyperLogLogCommands,
  ...lcsCommands,
  ...scriptCommands,
  ...jsonCommands,
  ...bloomCommands,
  ...logCountCommands,
  ...patternDeleteCommands,
];

/** All commands that can appear in a log. Clients and scripts can call only `dataCommands`. */
export const loggedCommands: readonly DataCommand[] = [...dataCommands, ...stagedPagesCommands];

/** Returns the data command with this name, for the node's own calls. The command must exist. */
export function commandNamed(name: string): DataCommand {
  return present(
    dataCommands.find((command) => command.name === name),
    `the command ${name}`,
  );
}

const PIPE = 124;
/** The minimum number of hash buckets per name. It keeps probe sequences short, and costs a few kilobytes. */
const SPREAD = 4;

interface Entry<Session> {
  /** The command's name in lower case. A subcommand's name includes its parent, as in `object|encoding`. */
  readonly name: Uint8Array;
  readonly command: Command<Session> | undefined;
  readonly isContainer: boolean;
  readonly isSubcommand: boolean;
}

export class CommandRegistry<Session = unknown> {
  /** All commands, sorted by name. */
  readonly all: readonly Command<Session>[];
  readonly #table: (Entry<Session> | undefined)[];
  readonly #mask: number;
  /**
   * The result of the last lookup. Consecutive commands often have the same name,
   * and comparing a name is cheaper than hashing it.
   */
  #last: Entry<Session> | undefined;

  constructor(commands: readonly Command<Session>[]) {
    this.all = commands.toSorted((a, b) => (a.name < b.name ? -1 : 1));
    const containers = new Set<string>();
    for (const { name } of commands) if (name.includes("|")) containers.add(name.slice(0, name.indexOf("|")));
    let size = 16;
    while (size < SPREAD * (commands.length + containers.size)) size *= 2;
    this.#table = new Array(size).fill(undefined);
    this.#mask = size - 1;
    for (const command of commands) {
      const { name } = command;
      this.#add({
        name: Buffer.from(name),
        command,
        isContainer: containers.delete(name),
        isSubcommand: name.includes("|"),
      });
    }
    for (const name of containers) {
      this.#add({ name: Buffer.from(name), command: undefined, isContainer: true, isSubcommand: false });
    }
  }

  /**
   * Returns the command for `argv` after checking its arity, or an error text. A container such as OBJECT resolves to its
   * subcommand. If the container is also a command itself, the subcommand may be omitted.
   */
  resolve(argv: Argv): Command<Session> | string {
    const name = this.#last?.name;
    const isLast = name?.length === argv.lengthOf(0) && isFolded(name, 0, argv.buf, argv.start(0), argv.end(0));
    if (!isLast) this.#last = this.#find(argv, false);
    const entry = this.#last;
    if (entry === undefined) return explainUnknown(argv);
    let command = entry.command;
    if (entry.isContainer && argv.count > 1) {
      command = this.#find(argv, true)?.command;
      if (command === undefined) return unknownSubcommandText(argv.text(1), decode(entry.name).toUpperCase());
    }
    if (command === undefined) return wrongArityText(decode(entry.name));
    const { arity } = command;
    if (arity >= 0 ? argv.count !== arity : argv.count < -arity) return wrongArityText(command.name);
    return command;
  }

  /** Returns the command of a full lower-case name (`get`, `object|encoding`), for COMMAND INFO. */
  named(name: string): Command<Session> | undefined {
    return this.all.find((command) => command.name === name);
  }

  #add(entry: Entry<Session>): void {
    let hash = 0;
    for (const byte of entry.name) hash = mix(hash, byte);
    let at = spread(hash) & this.#mask;
    for (; this.#table[at] !== undefined; at = (at + 1) & this.#mask) {
      const other = this.#table[at] as Entry<Session>;
      assert(Buffer.compare(other.name, entry.name) !== 0, "no two commands have the same name");
    }
    this.#table[at] = entry;
  }

  #find(argv: Argv, withSubcommand: boolean): Entry<Session> | undefined {
    const { buf } = argv;
    const start = argv.start(0);
    const end = argv.end(0);
    const subStart = withSubcommand ? argv.start(1) : 0;
    const subEnd = withSubcommand ? argv.end(1) : 0;
    let hash = 0;
    for (let i = start; i < end; i++) hash = mix(hash, foldCase(buf[i] as number));
    if (withSubcommand) hash = mix(hash, PIPE);
    for (let i = subStart; i < subEnd; i++) hash = mix(hash, foldCase(buf[i] as number));
    for (let at = spread(hash) & this.#mask; ; at = (at + 1) & this.#mask) {
      const entry = this.#table[at];
      if (entry === undefined) return undefined;
      const { name } = entry;
      const nameEnd = end - start;
      if (!withSubcommand) {
        if (name.length === nameEnd && !entry.isSubcommand && isFolded(name, 0, buf, start, end)) return entry;
      } else if (
        name.length === nameEnd + 1 + subEnd - subStart &&
        name[nameEnd] === PIPE &&
        isFolded(name, 0, buf, start, end) &&
        isFolded(name, nameEnd + 1, buf, subStart, subEnd)
      ) {
        return entry;
      }
    }
  }
}

function mix(hash: number, byte: number): number {
  return Math.imul(hash ^ byte, 0x01000193) + 1;
}

function spread(hash: number): number {
  return hash ^ (hash >>> 15);
}

function foldCase(byte: number): number {
  return byte >= 65 && byte <= 90 ? byte + 32 : byte;
}

/** Whether `buf[start, end)` in lower case equals the bytes of `name` from `at` on. */
function isFolded(name: Uint8Array, at: number, buf: Uint8Array, start: number, end: number): boolean {
  for (let i = start, j = at; i < end; i++, j++) if (foldCase(buf[i] as number) !== name[j]) return false;
  return true;
}

function explainUnknown(argv: Argv): string {
  // `redis-cli --rdb` and migration tools ask for an RDB file in this way.
  if (/^p?sync$/i.test(argv.text(0))) {
    return `ERR unknown command '${argv.text(0)}': this server sends no RDB file. Run 'pika export URL dump.rdb' to get one.`;
  }
  const shown: string[] = [];
  for (let i = 1; i < argv.count && shown.length < 128; i++) shown.push(argv.text(i));
  return unknownCommandText(argv.text(0), shown);
}

function decode(name: Uint8Array): string {
  return Buffer.from(name).toString("latin1");
}

/**
 * READY is an internal command that clients cannot send. It reports how many elements a pop or a stream read would find in one
 * key, and removes nothing. Nodes send it to each other for clients that block on keys of several slots.
 *
 *     READY NOW|WAIT LIST|ZSET key              +3         three elements
 *     READY NOW|WAIT STREAM key id [group]      +3 17-0    three entries, after the id that `id` stands for
 *
 * NOW replies with the same errors as the pop or the read. WAIT blocks while the count is 0, also on a key of another type.
 */

import type { Argv } from "../../base/argv.ts";
import { List } from "../../datatypes/collections/list.ts";
import { Zset } from "../../datatypes/zset/zset.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isWord, optionWord } from "../argument-reader.ts";
import { countReadable } from "../stream/stream-reads.ts";
import { BLOCK, type DataCommand, type DataContext } from "../table/command.ts";
import { createRecord } from "../table/command-rows.ts";
import { READ } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";

const list = new List();
const zset = new Zset();
const WAIT = optionWord("wait");
const LIST = optionWord("list");
const STREAM = optionWord("stream");
const KEY = 3;
const ID = 4;
const GROUP = 5;

/** The answer of READY. */
export interface Readiness {
  readonly count: number;
  /** For a stream: the id after which the entries were counted, with `$` resolved to an actual id. */
  readonly start?: string | undefined;
}

/** Parses a successful reply of READY. */
export function parseReadiness(reply: Buffer): Readiness {
  const [count, start] = reply.toString("latin1", 1, reply.length - 2).split(" ");
  return { count: Number(count), start };
}

const asksToWait = (argv: Argv) => isWord(argv, 1, WAIT);
const hasGroup = (argv: Argv) => argv.count > GROUP;

/** Returns how many elements the key has ready, or an error text. */
function measure(context: DataContext): Readiness | string {
  const { argv, tx } = context;
  if (isWord(argv, 2, STREAM)) {
    if (argv.count <= ID) return ERRORS.syntax;
    return countReadable(context, { keyIndex: KEY, groupIndex: hasGroup(argv) ? GROUP : 0, isWoken: asksToWait(argv) });
  }
  const collection = isWord(argv, 2, LIST) ? list : zset;
  if (collection.open(tx, argv, KEY)) return { count: collection.count() };
  return asksToWait(argv) ? { count: 0 } : ERRORS.wrongType;
}

function execute(context: DataContext): typeof BLOCK | void {
  const { argv, reply } = context;
  const found = measure(context);
  if (typeof found === "string") return reply.error(found);
  if (found.count === 0 && asksToWait(argv)) return BLOCK;
  reply.simple(found.start === undefined ? `${found.count}` : `${found.count} ${found.start}`);
}

/** READY omits the flag `readonly`, so that it does not count as a keyspace hit or miss. */
export const readyCommand: DataCommand = createRecord(
  {
    name: "ready",
    arity: -4,
    flags: ["blocking", "fast"],
    keys: oneKey(READ, KEY),
    execute,
    timeoutMs: () => 0,
    overKey: (argv) => argv,
    reading: {
      asksToWait,
      executeWoken: execute,
      queueOf: (argv) => `ready ${argv.text(2)} ${argv.count > ID ? argv.text(argv.count - 1) : ""} ${argv.count}`,
      start: undefined,
      announcesTaker: (argv) => hasGroup(argv) || !isWord(argv, 2, STREAM),
      needsKey: hasGroup,
    },
    docs: "7.0.0 | O(log N) | Tells how much a pop or a read of streams would find in a key.",
  },
  { scope: "data", group: "generic" },
);

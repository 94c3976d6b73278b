/**
 * Which keyspace events each command has, from its arguments, its reply and what it did to its keys. Names, classes and
 * order are those of Redis 7.0, with which a test compares them. A write without a rule has no events of its own.
 */

import type { Argv } from "../../base/argv.ts";
import { type EventClass, hasClass } from "../../meta/event-classes.ts";
import { SetOptions } from "../string/set-options.ts";
import { CommandEvents, type FinishedCommand, type KeyEvent } from "./key-events.ts";
import type { KeyStory } from "./key-journal.ts";

type Rule = (run: CommandEvents) => void;
type Condition = (run: CommandEvents) => boolean;

const always: Condition = () => true;
const counted: Condition = (run) => run.count > 0;
const written: Condition = (run) => run.hasWritten;

const options = new SetOptions();

/** The event of a command with one key, and `del` where that has lost its last element. */
function when(condition: Condition, letter: EventClass, event: string): Rule {
  return (run) => {
    if (!condition(run)) return;
    run.change(letter, event, run.stories[0]);
    run.deleted(run.stories[0]);
  };
}

/** A result is stored under a key, or that is deleted because the result is empty. */
function store(letter: EventClass, event: string): Rule {
  return (run) => {
    const target = run.stories.find(({ isWritten }) => isWritten);
    if (target?.isLive) run.change(letter, event, target);
    else run.deleted(target);
  };
}

/** A pop from the first of its keys that has something. */
function pop(letter: EventClass, nameOf: (argv: Argv) => string): Rule {
  return (run) => {
    const source = run.hasWritten ? run.stories.find(({ wasLive }) => wasLive) : undefined;
    run.emit(letter, nameOf(run.argv), source);
    run.deleted(source);
  };
}

/** The word behind the keys of LMPOP and its like, whose number is in argument `index`. */
function endOf(argv: Argv, index: number): string {
  return argv.text(index + 1 + Number(argv.text(index))).toLowerCase();
}

const moveElement: Rule = (run) => {
  const { argv } = run;
  if (!run.at(1)?.wasLive) return;
  const [from, to] = argv.count >= 5 ? [argv.text(3), argv.text(4)] : ["right", "left"];
  run.change("l", `${to[0]?.toLowerCase()}push`, run.at(2));
  run.emit("l", `${from[0]?.toLowerCase()}pop`, run.at(1));
  run.deleted(run.at(1));
};

const moveMember: Rule = (run) => {
  if (run.count === 0 || run.at(1) === run.at(2) || run.at(2) === undefined) return;
  run.emit("s", "srem", run.at(1));
  run.deleted(run.at(1));
  if (run.at(2)?.isWritten) run.change("s", "sadd", run.at(2));
};

/** RENAME, MOVE and COPY look their source up first. Their target is new even where it replaces a value. */
function transfer(word: string): Rule {
  return (run) => {
    const [source, target] = run.stories;
    if (!target?.isWritten) return;
    run.made(target);
    if (word !== "copy") run.emit("g", `${word}_from`, source);
    run.emit("g", `${word}_to`, target);
  };
}

function setString(run: CommandEvents, hasExpiry: boolean): void {
  const [story] = run.stories;
  if (story?.wasLive === false) run.made(story);
  run.emit("$", "set", story);
  if (hasExpiry) run.emit("g", "expire", story);
  // A value whose time has come is not stored, so nobody else would tell.
  if (story?.isLive === false) run.emit("x", "expired", story);
}

const set: Rule = (run) => {
  options.readForSet(run.argv);
  const isRefused = options.expectedIndex > 0 ? run.count !== 1 : run.at(1)?.wasLive ? options.nx : options.xx;
  if (!isRefused) setString(run, options.unit !== undefined);
};

const setPairs: Rule = (run) => {
  for (const story of run.hasWritten ? run.keys() : []) run.change("$", "set", story);
};

const expire: Rule = (run) => {
  if (run.at(1)?.isLive) run.emit("g", "expire", run.at(1));
  else run.deleted(run.at(1));
};

const getex: Rule = (run) => {
  options.readForGetex(run.argv);
  if (options.unit !== undefined) expire(run);
  else if (options.persist && run.at(1)?.hadExpiry) run.emit("g", "persist", run.at(1));
};

const restore: Rule = (run) => {
  const story = run.at(1);
  if (!story?.isLive) return run.deleted(story);
  run.made(story);
  run.emit("g", "restore", story);
};

const remove: Rule = (run) => {
  for (const story of run.stories) run.deleted(story);
};

const zadd: Rule = (run) => {
  let isIncrement = false;
  for (let i = 2; /^(nx|xx|gt|lt|ch|incr)$/i.test(run.argv.text(i)); i++) isIncrement ||= run.argv.lengthOf(i) === 4;
  if (run.hasWritten) run.change("z", isIncrement ? "zincr" : "zadd", run.at(1));
};

const xadd: Rule = (run) => {
  if (run.hasWritten) run.change("t", "xadd", run.at(1));
  if (run.at(1)?.facts?.includes("trims")) run.emit("t", "xtrim", run.at(1));
};

const noteConsumers: Rule = (run) => {
  for (const story of run.stories) {
    if (story.facts?.includes("createdConsumers")) run.emit("t", "xgroup-createconsumer", story);
    if (story.facts?.includes("deletedConsumers")) run.emit("t", "xgroup-delconsumer", story);
  }
};

/** By the names of commands. */
const RULES: Readonly<Record<string, Rule>> = {
  "del unlink getdel delvx": remove,
  "expire pexpire expireat pexpireat": (run) => run.count > 0 && expire(run),
  persist: when(counted, "g", "persist"),
  "rename renamenx": transfer("rename"),
  move: transfer("move"),
  copy: transfer("copy"),
  restore,
  sort: store("l", "sortstore"),

  set,
  getex,
  getset: (run) => setString(run, false),
  "setex psetex": (run) => setString(run, true),
  pksetexat: (run) => setString(run, Number(run.argv.text(2)) !== 0),
  setnx: when(counted, "$", "set"),
  "mset msetnx": setPairs,
  "incr decr incrby decrby": when(always, "$", "incrby"),
  incrbyfloat: when(always, "$", "incrbyfloat"),
  append: when(always, "$", "append"),
  setrange: when(({ argv }) => argv.lengthOf(3) > 0, "$", "setrange"),
  "setbit bitfield": when(written, "$", "setbit"),
  bitop: store("$", "set"),
  pfadd: when(counted, "$", "pfadd"),
  pfmerge: (run) => run.change("$", "pfadd", run.at(1)),

  "lpush lpushx": when(counted, "l", "lpush"),
  "rpush rpushx": when(counted, "l", "rpush"),
  "lpop blpop": pop("l", () => "lpop"),
  "rpop brpop": pop("l", () => "rpop"),
  lmpop: pop("l", (argv) => `${endOf(argv, 1)[0]}pop`),
  blmpop: pop("l", (argv) => `${endOf(argv, 2)[0]}pop`),
  "lmove blmove rpoplpush brpoplpush": moveElement,
  linsert: when(counted, "l", "linsert"),
  lrem: when(counted, "l", "lrem"),
  lset: when(always, "l", "lset"),
  ltrim: when((run) => run.at(1)?.wasLive === true, "l", "ltrim"),

  "hset hmset": when(always, "h", "hset"),
  hsetnx: when(counted, "h", "hset"),
  hincrby: when(always, "h", "hincrby"),
  hincrbyfloat: when(always, "h", "hincrbyfloat"),
  hdel: when(counted, "h", "hdel"),

  sadd: when(counted, "s", "sadd"),
  srem: when(counted, "s", "srem"),
  spop: pop("s", () => "spop"),
  smove: moveMember,
  sinterstore: store("s", "sinterstore"),
  sunionstore: store("s", "sunionstore"),
  sdiffstore: store("s", "sdiffstore"),

  zadd,
  geoadd: when(written, "z", "zadd"),
  zincrby: when(written, "z", "zincr"),
  zrem: when(counted, "z", "zrem"),
  zremrangebyrank: when(counted, "z", "zremrangebyrank"),
  zremrangebyscore: when(counted, "z", "zremrangebyscore"),
  zremrangebylex: when(counted, "z", "zremrangebylex"),
  "zpopmin bzpopmin": pop("z", () => "zpopmin"),
  "zpopmax bzpopmax": pop("z", () => "zpopmax"),
  zmpop: pop("z", (argv) => `zpop${endOf(argv, 1)}`),
  bzmpop: pop("z", (argv) => `zpop${endOf(argv, 2)}`),
  zunionstore: store("z", "zunionstore"),
  zinterstore: store("z", "zinterstore"),
  zdiffstore: store("z", "zdiffstore"),
  zrangestore: store("z", "zrangestore"),
  geosearchstore: store("z", "geosearchstore"),
  "georadius georadiusbymember": store("z", "georadiusstore"),

  xadd,
  xtrim: when(counted, "t", "xtrim"),
  xdel: when(counted, "t", "xdel"),
  xsetid: when(always, "t", "xsetid"),
  "xgroup|create": when(always, "t", "xgroup-create"),
  "xgroup|setid": when(always, "t", "xgroup-setid"),
  "xgroup|destroy": when(counted, "t", "xgroup-destroy"),
  "xgroup|createconsumer xgroup|delconsumer xreadgroup xclaim xautoclaim": noteConsumers,
};

type Reads = (run: CommandEvents) => readonly (KeyStory | undefined)[];

/** The keys that a write looks up as a read does, so that their absence is a `keymiss`. Of a read it is all its keys. */
const READS: Readonly<Record<string, Reads>> = {
  "getdel getex getset copy xack xclaim xautoclaim": (run) => [run.at(1)],
  "georadius georadiusbymember": (run) => [run.at(1)],
  set: (run) => (options.readForSet(run.argv) && options.get ? [run.at(1)] : []),
  bitfield: (run) => (run.hasWritten ? [] : [run.at(1)]),
  "sinterstore sunionstore sdiffstore zunionstore zinterstore zdiffstore": (run) => run.keys().slice(1),
  "zrangestore geosearchstore bitop": (run) => run.keys().slice(1),
  "pfmerge xreadgroup": (run) => run.keys(),
  "sort sort_ro": (run) => run.stories.filter((story) => story === run.at(1) || !run.keys().includes(story)),
  "memory|usage debug|object object|encoding object|refcount object|idletime object|freq": () => [],
};

const RULE_BY_NAME = byName(RULES);
const READS_BY_NAME = byName(READS);

function byName<T>(table: Readonly<Record<string, T>>): ReadonlyMap<string, T> {
  return new Map(Object.entries(table).flatMap(([names, value]) => names.split(" ").map((name) => [name, value])));
}

/** The events of a command that has run, as far as they are of these classes. */
export function findEvents(finished: FinishedCommand, classes: number): readonly KeyEvent[] {
  const { name, flags } = finished.command;
  const run = new CommandEvents(finished, classes);
  if (hasClass(classes, "m"))
    run.missed(READS_BY_NAME.get(name)?.(run) ?? (flags.includes("readonly") ? run.keys() : []));
  if (!run.isError) RULE_BY_NAME.get(name)?.(run);
  return run.events;
}

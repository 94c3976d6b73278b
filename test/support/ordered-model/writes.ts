/** Random writes of all types, each with its effect on the model. */

import { choosePattern, show } from "./keys.ts";
import { errorOf, type Scope, type Step } from "./step.ts";
import {
  createValue,
  DATABASES,
  Doubt,
  FASTEST_CLOCK,
  type KeyType,
  NEVER,
  type Span,
  type Value,
} from "./table-model.ts";

/** Applies a write to the model. If the command must fail instead, this returns the beginning of the expected error. */
type Effect = (span: Span) => string | undefined | void;
type Place = readonly [database: number, key: string];

const WRONG_TYPE = "WRONGTYPE";
const CROSS_SLOT = "CROSSSLOT";
const DELETE_BY_PATTERN = `
  for _, key in ipairs(redis.call('KEYS', ARGV[1])) do redis.call('DEL', key) end
  return #redis.call('KEYS', ARGV[1])`;

const range = (count: number) => Array.from({ length: count }, (_, i) => String(i));

function write(scope: Scope, command: readonly string[], what: { places: readonly Place[]; effect: Effect }): Step {
  const doubt = () => {
    for (const [database, key] of what.places) scope.model.write(database, key, "unknown");
  };
  const judge: Step["judge"] = (reply, span) => {
    try {
      const expected = what.effect(span);
      const error = errorOf(reply);
      if (expected ? !error?.includes(expected) : error !== undefined)
        throw new Error(`wrong reply: ${show(reply)} instead of ${expected ?? "success"}`);
    } catch (error) {
      if (!(error instanceof Doubt)) throw error;
      doubt();
    }
  };
  return { command, judge, doubt };
}

/** Returns a write that replaces or deletes keys, regardless of their old values. */
function overwrite(scope: Scope, command: readonly string[], values: Map<string, Value | undefined>): Step {
  const { model, database } = scope;
  const effect = () => {
    for (const [key, value] of values) model.write(database, key, value);
  };
  return write(scope, command, { places: [...values.keys()].map((key) => [database, key]), effect });
}

/**
 * Returns a write that applies `change` to one key. If `type` is given, a missing key is created with that type.
 * If `change` empties a collection, the key is deleted.
 */
function update(
  scope: Scope,
  [name = "", ...rest]: readonly string[],
  { type, change }: { type?: KeyType; change: (value: Value) => unknown },
): Step {
  const { model, database, world } = scope;
  const fitting = Array.from({ length: 4 }, () => scope.pickKey());
  const now = { fromMs: world.nowMs, untilMs: world.nowMs };
  const key = fitting.find((one) => model.presence({ database, type }, one, now) === "present") ?? scope.pickKey();
  const effect: Effect = (span) => {
    const value = model.read(database, key, span) ?? (type && createValue(type));
    if (value !== undefined && (type ?? value.type) !== value.type) return WRONG_TYPE;
    if (value !== undefined) change(value);
    return model.write(database, key, value);
  };
  return write(scope, [name, key, ...rest], { places: [[database, key]], effect });
}

function add(type: KeyType, elements: readonly string[]) {
  const change = (value: Value) => {
    for (const element of elements) value.elements.set(element, NEVER);
  };
  return { type, change };
}

function remove(type: KeyType, elements: readonly string[]) {
  return { type, change: (value: Value) => elements.map((element) => value.elements.delete(element)) };
}

/** Returns a random expiry time, both on the test's clock and as a Unix time for the command. One in five is in the past. */
function chooseExpiry({ world, epochMs }: Scope): [number, string] {
  const timeMs = Math.floor(FASTEST_CLOCK * world.nowMs) + world.pick([-5000, 30, 400, 2000, 600_000]);
  return [timeMs, String(epochMs + timeMs)];
}

function chooseText({ world }: Scope): string {
  return String(world.random.nextUint32()).padEnd(world.pick([1, 1, 1, 200, 6000]), ".");
}

function chooseMany(scope: Scope): string[] {
  const prefix = scope.pickPrefix();
  return range(scope.world.pick([3, 20, 60, 150])).map((number) => prefix + number);
}

/** Returns a RENAME, COPY or MOVE. Only RENAME fails if the source is missing, and only MOVE keeps an existing target. */
function transfer(scope: Scope, name: "RENAME" | "COPY" | "MOVE"): Step {
  const { model, database, world } = scope;
  const source = scope.pickKey();
  const target = name === "MOVE" ? source : scope.pickKey();
  const into = name === "RENAME" ? database : world.pick(DATABASES);
  const isSame = into === database && target === source;
  const effect: Effect = (span) => {
    if (!scope.canJoin(source, target)) return CROSS_SLOT;
    if (isSame && name !== "RENAME") return "ERR source and destination objects are the same";
    const value = model.read(database, source, span);
    if (value === undefined) return name === "RENAME" ? "ERR no such key" : undefined;
    if (name === "MOVE" && model.read(into, target, span) !== undefined) return undefined;
    if (name !== "COPY") model.write(database, source, undefined);
    return model.write(into, target, structuredClone(value));
  };
  const rest = { RENAME: [target], COPY: [target, "DB", `${into}`, "REPLACE"], MOVE: [`${into}`] }[name];
  const places: Place[] = [
    [database, source],
    [into, target],
  ];
  return write(scope, [name, source, ...rest], { places, effect });
}

function storeUnion(scope: Scope): Step {
  const { model, database } = scope;
  const [target, source] = [scope.pickKey(), scope.pickKey()];
  const effect: Effect = (span) => {
    if (!scope.canJoin(source, target)) return CROSS_SLOT;
    const value = model.read(database, source, span);
    if (value !== undefined && value.type !== "set") return WRONG_TYPE;
    return model.write(database, target, value && { ...structuredClone(value), expiresMs: NEVER });
  };
  return write(scope, ["SUNIONSTORE", target, source], { places: [[database, target]], effect });
}

/** Returns a FLUSHDB, FLUSHALL or SWAPDB. If the command fails, any subset of the slots may have executed it. */
function changeDatabases(scope: Scope, name: "FLUSHDB" | "FLUSHALL" | "SWAPDB"): Step {
  const { model, database, world } = scope;
  const databases = { FLUSHDB: [database], FLUSHALL: DATABASES, SWAPDB: [database, world.pick(DATABASES)] }[name];
  const effect = () => {
    if (name === "SWAPDB") model.swap(database, databases[1] as number);
    else for (const one of databases) model.flush(one);
  };
  const doubt = () => {
    const keys = databases.flatMap((one) => model.keysOf(one));
    for (const one of databases) for (const key of keys) model.write(one, key, "unknown");
  };
  const command = name === "SWAPDB" ? [name, ...databases.map(String)] : [name];
  return { ...write(scope, command, { places: [], effect }), doubt };
}

/**
 * Returns a script that deletes the keys that KEYS finds. Followers must delete the same keys, with or without an ordered index.
 */
export function deleteByPattern(scope: Scope): Step {
  const { model, database, home } = scope;
  const pattern = choosePattern(scope.world, scope.pickPrefix());
  const keys = model.keysOf(database).filter(pattern.matches);
  const command = ["EVAL", DELETE_BY_PATTERN, ...(home === undefined ? ["0"] : ["1", home]), pattern.glob];
  const step = overwrite(scope, command, new Map(keys.map((key) => [key, undefined])));
  const judge: Step["judge"] = (reply, span) => {
    step.judge(reply, span);
    if (reply !== 0) throw new Error(`extra key: the script sees ${show(reply)} keys that it has deleted`);
  };
  return { ...step, judge };
}

function set(scope: Scope, isExpiring: boolean): Step {
  const [key, text] = [scope.pickKey(), chooseText(scope)];
  const [expiresMs, time] = isExpiring ? chooseExpiry(scope) : [NEVER, ""];
  const command = ["SET", key, text, ...(isExpiring ? ["PXAT", time] : [])];
  return overwrite(scope, command, new Map([[key, { ...createValue("string", text), expiresMs }]]));
}

function deleteKeys(scope: Scope, keys: readonly string[]): Step {
  return overwrite(scope, [scope.world.pick(["DEL", "UNLINK"]), ...keys], new Map(keys.map((key) => [key, undefined])));
}

export function setKeys(scope: Scope, keys: readonly string[]): Step {
  const values = new Map(keys.map((key) => [key, createValue("string", "v")]));
  return overwrite(scope, ["MSET", ...keys.flatMap((key) => [key, "v"])], values);
}

export function deleteUnknownKeys(scope: Scope): Step | undefined {
  const keys = scope.model.unknownKeysOf(scope.database);
  return keys.length > 0 ? deleteKeys(scope, keys) : undefined;
}

function expireFields(scope: Scope): Step {
  const [timeMs, time] = chooseExpiry(scope);
  const fields = range(scope.world.pick([1, 2, 200]));
  const change = ({ elements }: Value) => fields.map((field) => elements.has(field) && elements.set(field, timeMs));
  return update(scope, ["HPEXPIREAT", time, "FIELDS", `${fields.length}`, ...fields], { type: "hash", change });
}

/** The generators of writes, each with its relative frequency. The largest SADD is big enough to run in steps. */
const WRITES: readonly (readonly [number, (scope: Scope) => Step])[] = [
  [8, (scope) => set(scope, false)],
  [6, (scope) => set(scope, true)],
  [7, (scope) => setKeys(scope, chooseMany(scope))],
  [8, (scope) => deleteKeys(scope, [scope.pickKey(), scope.pickKey()])],
  [2, (scope) => deleteKeys(scope, chooseMany(scope))],
  [
    2,
    (scope) =>
      update(scope, ["APPEND", "+"], {
        type: "string",
        change: (value) => Object.assign(value, { text: `${value.text}+` }),
      }),
  ],
  [3, (scope) => update(scope, ["RPUSH", "e"], add("list", [chooseText(scope)]))],
  [
    2,
    (scope) =>
      update(scope, ["LPOP"], {
        type: "list",
        change: ({ elements }) => elements.delete(elements.keys().next().value ?? ""),
      }),
  ],
  [
    3,
    (scope) => {
      const members = range(scope.world.pick([1, 1, 2, 2, 300, scope.isInTransaction ? 1 : 2500]));
      return update(scope, ["SADD", ...members], add("set", members));
    },
  ],
  [2, (scope) => update(scope, ["SREM", "0", "1"], remove("set", ["0", "1"]))],
  [2, (scope) => update(scope, ["ZADD", "1", "0"], add("zset", ["0"]))],
  [1, (scope) => update(scope, ["ZREM", "0"], remove("zset", ["0"]))],
  [1, (scope) => update(scope, ["XADD", "*", "f", "v"], add("stream", ["0"]))],
  [
    6,
    (scope) => {
      const fields = range(scope.world.pick([1, 1, 2, 200]));
      return update(scope, ["HSET", ...fields.flatMap((field) => [field, "v"])], add("hash", fields));
    },
  ],
  [1, (scope) => update(scope, ["HDEL", "0"], remove("hash", ["0"]))],
  [6, expireFields],
  [
    2,
    (scope) =>
      update(scope, ["HPERSIST", "FIELDS", "1", "0"], {
        type: "hash",
        change: ({ elements }) => elements.has("0") && elements.set("0", NEVER),
      }),
  ],
  [
    5,
    (scope) => {
      const [expiresMs, time] = chooseExpiry(scope);
      return update(scope, ["PEXPIREAT", time], { change: (value) => Object.assign(value, { expiresMs }) });
    },
  ],
  [3, (scope) => update(scope, ["PERSIST"], { change: (value) => Object.assign(value, { expiresMs: NEVER }) })],
  [4, (scope) => transfer(scope, "RENAME")],
  [3, (scope) => transfer(scope, "COPY")],
  [3, (scope) => transfer(scope, "MOVE")],
  [2, storeUnion],
];

const OVER_ALL_SLOTS = ["SWAPDB", "SWAPDB", "SWAPDB", "FLUSHDB", "FLUSHDB", "FLUSHALL"] as const;
const WEIGHTED = WRITES.flatMap(([weight, make]) => Array.from({ length: weight }, () => make));

export function chooseWrite(scope: Scope): Step {
  const { world } = scope;
  const isOverAll = scope.home === undefined && world.random.nextBelow(35) === 0;
  return isOverAll ? changeDatabases(scope, world.pick(OVER_ALL_SLOTS)) : world.pick(WEIGHTED)(scope);
}

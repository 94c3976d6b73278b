/**
 * Each command is declared as one row, from which its record (command.ts) is built at startup.
 *
 *     { name: "sadd", arity: -3, flags: ["write", "denyoom", "fast"], keys: oneKey(INSERT), execute: executeSadd,
 *       events: when(counted, "s", "sadd"), docs: "1.0.0 | O(1) for each member | Adds members to a set." }
 *
 * The row of a write compiles only if it has `events`, and if its `keys` declare write access.
 */

import { activityCodeOf } from "../../base/activity.ts";
import type { EventRule } from "../events/key-events.ts";
import { type Category, findCategories } from "./categories.ts";
import type { CommandDocs, DataCommand, ElementSlicing } from "./command.ts";
import type { CommandFlag, CommandGroup, CommandTrait } from "./flags.ts";
import { type KeySpec, NO_KEYS } from "./keys.ts";

/** The fields that only some commands have. Add a new field both here and in `createRecord`. */
export type CommandExtras = Pick<
  DataCommand,
  | "fanOut"
  | "program"
  | "slicing"
  | "timeoutMs"
  | "withTimeout"
  | "overKey"
  | "replyTimeout"
  | "reading"
  | "need"
  | "misses"
  | "effects"
>;

/** Returns the `slicing` field for a write that takes any number of elements, each with `width` arguments. */
export function byElements(width: 1 | 2, reply: ElementSlicing["reply"]): CommandExtras {
  return { slicing: { width, reply } };
}

/** What the rows of data commands and session commands share. */
export interface Row<Execute> {
  readonly name: string;
  readonly arity: number;
  readonly flags: readonly CommandFlag[];
  readonly keys?: KeySpec;
  readonly execute: Execute;
  readonly docs: CommandDocs;
  readonly traits?: readonly CommandTrait[];
  /** Extra ACL categories of the command, in addition to those that its group and flags imply. */
  readonly categories?: readonly Category[];
}

export type ReadFlag = Exclude<CommandFlag, "write">;

interface WriteFields {
  readonly flags: readonly ["write", ...ReadFlag[]];
  readonly keys: KeySpec<true>;
  readonly events: EventRule;
}

interface ReadFields {
  readonly flags: readonly ReadFlag[];
  readonly keys: KeySpec<false>;
  readonly events?: undefined;
}

export type DataRow = Row<DataCommand["execute"]> & CommandExtras & (WriteFields | ReadFields);

/** Builds the records for data commands of one group. */
export function defineCommands(group: CommandGroup, rows: readonly DataRow[]): readonly DataCommand[] {
  return rows.map((row) => createRecord(row, { scope: "data", group }));
}

interface RowFacts<Scope> {
  readonly scope: Scope;
  readonly group: CommandGroup;
}

/**
 * Builds a command object from its row in the command table.
 * All command objects come from the one literal below, so V8 gives them the same hidden class.
 * That keeps their property reads, which happen on every request, monomorphic.
 */
export function createRecord<const Scope extends "data" | "session", Execute>(
  row: Row<Execute> & CommandExtras & Pick<DataCommand, "events">,
  { scope, group }: RowFacts<Scope>,
) {
  const { name, flags, keys = NO_KEYS, traits = [], fanOut, program } = row;
  const [since = "", complexity = "", summary = ""] = row.docs.split(" | ");
  const categories = findCategories({ group, flags, added: row.categories ?? [] });
  const has = (flag: CommandFlag) => flags.includes(flag);
  const is = (trait: CommandTrait) => traits.includes(trait);
  const isExec = name === "exec";
  return {
    scope,
    name,
    arity: row.arity,
    flags,
    keys,
    execute: row.execute,
    fanOut,
    program,
    slicing: row.slicing,
    timeoutMs: row.timeoutMs,
    withTimeout: row.withTimeout,
    overKey: row.overKey,
    replyTimeout: row.replyTimeout,
    reading: row.reading,
    need: row.need,
    events: row.events,
    misses: row.misses,
    effects: row.effects,
    group,
    since,
    complexity,
    summary,
    traits,
    categories,
    activityCode: activityCodeOf(name),
    isWrite: has("write"),
    isBlocking: has("blocking"),
    isNoAuth: has("noauth"),
    isAdmin: has("admin"),
    isExec,
    usesData: scope === "data" || is("usesData"),
    isPausedAsWrite: has("write") || is("pausedAsWrite"),
    isWaiting: has("blocking") || is("waits"),
    isTransactionControl: is("transactionControl"),
    isSlowLogged: !has("noauth") && !isExec,
    isMonitored: !categories.includes("admin") || is("monitored"),
    isProgram: program !== undefined,
    isQuick: has("fast") || is("quick"),
    isWalk: fanOut?.over === "matches" || (fanOut?.over === "leaders" && fanOut.join === "keyRange"),
    hasOneKey: keys.kind === "range" && keys.first === keys.last,
    isRandom: has("random") || program !== undefined,
    isLimited: has("denyoom"),
    canGrow: has("denyoom") || is("grows"),
    countsLookups: has("readonly") ? !is("uncountedLookups") : is("countsLookups"),
  };
}

/**
 * The command table rows for the JSON commands that inspect a value or change it in place.
 * Even a command that only returns a length needs ACL read access, because a filter in its path can test,
 * and so reveal, any value.
 */

import type { Steps } from "../../base/steps.ts";
import { add, multiply, raise } from "../../datatypes/json/arithmetic.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { wrongArityText } from "../../resp/error-texts.ts";
import { when, written } from "../events/event-rules.ts";
import { inSteps } from "../steps/in-steps.ts";
import type { DataCommand, DataContext } from "../table/command.ts";
import type { DataRow } from "../table/command-rows.ts";
import { DELETE_FROM, INSERT, READ, READ_AND_DELETE, READ_AND_UPDATE, UPDATE_AND_DELETE } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
import { executeArrappend, executeArrindex, executeArrinsert, executeArrpop, executeArrtrim } from "./arrays.ts";
import {
  executeArrlen,
  executeDebugMemory,
  executeObjkeys,
  executeObjlen,
  executeStrlen,
  executeType,
} from "./inspection.ts";
import { executeMerge, MergeTools } from "./merge.ts";
import { executeClear, executeDel } from "./removal.ts";
import { calculating, executeStrappend, executeToggle } from "./scalars.ts";

type Work = (context: DataContext, record: LiveRecord) => Steps;

function stepped(work: Work): DataCommand["execute"] {
  return inSteps(() => new LiveRecord(), work);
}

/**
 * Returns the `name` and `execute` of a command that refuses more than `maxCount` arguments.
 * A row's `arity` sets only the minimum.
 */
function upTo(maxCount: number, name: string, work: Work): Pick<DataRow, "name" | "execute"> {
  const execute = stepped(function* (context, record) {
    if (context.argv.count > maxCount) context.reply.error(wrongArityText(name));
    else yield* work(context, record);
  });
  return { name, execute };
}

export const editRows: readonly DataRow[] = [
  {
    ...upTo(3, "json.del", executeDel),
    arity: -2,
    flags: ["write"],
    keys: oneKey(DELETE_FROM),
    events: when(written, "d", "json.del"),
    docs: "8.0.0 | O(N) where N is the size of the document | Deletes the values at a path.",
  },
  {
    ...upTo(3, "json.forget", executeDel),
    arity: -2,
    flags: ["write"],
    keys: oneKey(DELETE_FROM),
    events: when(written, "d", "json.del"),
    docs: "8.0.0 | O(N) where N is the size of the document | Deletes the values at a path, like JSON.DEL.",
  },
  {
    ...upTo(3, "json.clear", executeClear),
    arity: -2,
    flags: ["write"],
    keys: oneKey(DELETE_FROM),
    events: when(written, "d", "json.clear"),
    docs: "8.0.0 | O(N) where N is the size of the document | Empties the arrays and objects at a path, and sets the numbers to 0.",
  },
  {
    name: "json.toggle",
    arity: 3,
    flags: ["write", "denyoom"],
    keys: oneKey(READ_AND_UPDATE),
    execute: stepped(executeToggle),
    events: when(written, "d", "json.toggle"),
    docs: "8.0.0 | O(N) where N is the size of the document | Inverts the booleans at a path.",
  },
  {
    name: "json.numincrby",
    arity: 4,
    flags: ["write", "denyoom"],
    keys: oneKey(READ_AND_UPDATE),
    execute: stepped(calculating(add)),
    events: when(written, "d", "json.numincrby"),
    docs: "8.0.0 | O(N) where N is the size of the document | Adds to the numbers at a path.",
  },
  {
    name: "json.nummultby",
    arity: 4,
    flags: ["write", "denyoom"],
    keys: oneKey(READ_AND_UPDATE),
    execute: stepped(calculating(multiply)),
    events: when(written, "d", "json.nummultby"),
    docs: "8.0.0 | O(N) where N is the size of the document | Multiplies the numbers at a path.",
  },
  {
    name: "json.numpowby",
    arity: 4,
    flags: ["write", "denyoom"],
    keys: oneKey(READ_AND_UPDATE),
    execute: stepped(calculating(raise)),
    events: when(written, "d", "json.numpowby"),
    docs: "8.0.0 | O(N) where N is the size of the document | Raises the numbers at a path to a power.",
  },
  {
    ...upTo(4, "json.strappend", executeStrappend),
    arity: -3,
    flags: ["write", "denyoom"],
    keys: oneKey(INSERT),
    events: when(written, "d", "json.strappend"),
    docs: "8.0.0 | O(N) where N is the size of the document | Appends to the strings at a path.",
  },
  {
    name: "json.arrappend",
    arity: -4,
    flags: ["write", "denyoom"],
    keys: oneKey(INSERT),
    execute: stepped(executeArrappend),
    events: when(written, "d", "json.arrappend"),
    docs: "8.0.0 | O(N) where N is the size of the document | Appends values to the arrays at a path.",
  },
  {
    name: "json.arrinsert",
    arity: -5,
    flags: ["write", "denyoom"],
    keys: oneKey(INSERT),
    execute: stepped(executeArrinsert),
    events: when(written, "d", "json.arrinsert"),
    docs: "8.0.0 | O(N) where N is the size of the document | Inserts values at an index of the arrays at a path.",
  },
  {
    ...upTo(6, "json.arrpop", executeArrpop),
    arity: -2,
    flags: ["write"],
    keys: oneKey(READ_AND_DELETE),
    events: when(written, "d", "json.arrpop"),
    docs: "8.0.0 | O(N) where N is the size of the document | Removes and returns an element of the arrays at a path.",
  },
  {
    name: "json.arrtrim",
    arity: 5,
    flags: ["write"],
    keys: oneKey(DELETE_FROM),
    execute: stepped(executeArrtrim),
    events: when(written, "d", "json.arrtrim"),
    docs: "8.0.0 | O(N) where N is the size of the document | Keeps only a range of the elements of the arrays at a path.",
  },
  {
    name: "json.merge",
    arity: 4,
    flags: ["write", "denyoom"],
    keys: oneKey(UPDATE_AND_DELETE),
    execute: inSteps(() => new MergeTools(), executeMerge),
    events: when(written, "d", "json.merge"),
    docs: "8.0.0 | O(N) where N is the size of the document | Applies a JSON Merge Patch to the values at a path.",
  },
  {
    ...upTo(3, "json.type", executeType),
    arity: -2,
    flags: ["readonly"],
    keys: oneKey(READ),
    docs: "8.0.0 | O(N) where N is the size of the document | Returns the types of the values at a path.",
  },
  {
    ...upTo(3, "json.strlen", executeStrlen),
    arity: -2,
    flags: ["readonly"],
    keys: oneKey(READ),
    docs: "8.0.0 | O(N) where N is the size of the document | Returns the lengths of the strings at a path, in bytes.",
  },
  {
    ...upTo(3, "json.arrlen", executeArrlen),
    arity: -2,
    flags: ["readonly"],
    keys: oneKey(READ),
    docs: "8.0.0 | O(N) where N is the size of the document | Returns the lengths of the arrays at a path.",
  },
  {
    ...upTo(6, "json.arrindex", executeArrindex),
    arity: -4,
    flags: ["readonly"],
    keys: oneKey(READ),
    docs: "8.0.0 | O(N) where N is the size of the document | Finds the first index of a value in the arrays at a path.",
  },
  {
    ...upTo(3, "json.objlen", executeObjlen),
    arity: -2,
    flags: ["readonly"],
    keys: oneKey(READ),
    docs: "8.0.0 | O(N) where N is the size of the document | Counts the members of the objects at a path.",
  },
  {
    ...upTo(3, "json.objkeys", executeObjkeys),
    arity: -2,
    flags: ["readonly"],
    keys: oneKey(READ),
    docs: "8.0.0 | O(N) where N is the size of the document | Returns the member names of the objects at a path.",
  },
  {
    ...upTo(4, "json.debug|memory", executeDebugMemory),
    arity: -3,
    flags: ["readonly"],
    keys: oneKey(READ, 2),
    docs: "8.0.0 | O(N) where N is the size of the document | Returns the sizes of the values at a path, as compact text.",
  },
];

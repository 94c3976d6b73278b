/** The command table rows for the JSON commands that store or return whole values, such as JSON.SET and JSON.GET. */

import { LiveRecord } from "../../datatypes/record.ts";
import { when, written } from "../events/event-rules.ts";
import type { EventRule } from "../events/key-events.ts";
import { inSteps } from "../steps/in-steps.ts";
import type { DataRow } from "../table/command-rows.ts";
import { READ, UPDATE } from "../table/key-access.ts";
import { keyRange, oneKey } from "../table/keys.ts";
import { executeJsonGet, executeJsonMget } from "./json-get.ts";
import { executeJsonResp } from "./json-resp.ts";
import { executeJsonMset, executeJsonSet, jsonMsetEffects } from "./json-set.ts";

const makeRecord = (): LiveRecord => new LiveRecord();

const msetEvents: EventRule = (run) => {
  for (const story of run.keys()) if (story?.isWritten) run.change("d", "json.mset", story);
};

export const documentRows: readonly DataRow[] = [
  {
    name: "json.set",
    arity: -4,
    flags: ["write", "denyoom"],
    keys: oneKey(UPDATE),
    execute: inSteps(makeRecord, executeJsonSet),
    events: when(written, "d", "json.set"),
    docs: "8.0.0 | O(N) where N is the size of the document | Stores a JSON document, or sets the values at a path.",
  },
  {
    name: "json.mset",
    arity: -4,
    flags: ["write", "denyoom"],
    keys: keyRange(UPDATE, { first: 1, last: -1, step: 3 }),
    execute: inSteps(makeRecord, executeJsonMset),
    fanOut: { over: "keys", join: "ok" },
    events: msetEvents,
    effects: jsonMsetEffects,
    docs: "8.0.0 | O(N) for each path, where N is the size of its document | Sets values in several JSON documents.",
  },
  {
    name: "json.get",
    arity: -2,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: inSteps(makeRecord, executeJsonGet),
    docs: "8.0.0 | O(N) for each path, where N is the size of the document | Returns the values at paths as JSON text.",
  },
  {
    name: "json.mget",
    arity: -3,
    flags: ["readonly"],
    keys: keyRange(READ, { first: 1, last: -2 }),
    execute: inSteps(makeRecord, executeJsonMget),
    fanOut: { over: "keys", join: "array" },
    docs: "8.0.0 | O(N) where N is the size of all documents | Returns the values at one path in several JSON documents.",
  },
  {
    name: "json.resp",
    arity: -2,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: inSteps(makeRecord, executeJsonResp),
    docs: "8.0.0 | O(N) where N is the size of the document | Returns the values at a path as nested replies.",
  },
];

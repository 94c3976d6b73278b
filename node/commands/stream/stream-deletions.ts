/** XDELEX and XACKDEL of Redis 8.2. They delete entries by id under a `DeletionPolicy`, and reply with a status for each id. */

import type { Argv } from "../../base/argv.ts";
import { visitAhead } from "../../datatypes/lookahead.ts";
import type { StreamGroup } from "../../datatypes/stream/consumer-group.ts";
import type { StreamId } from "../../datatypes/stream/id.ts";
import { StreamReferences } from "../../datatypes/stream/references.ts";
import { Stream } from "../../datatypes/stream/stream.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import { isWord, optionWord, readClampedInteger } from "../argument-reader.ts";
import { missesFirstKey } from "../events/event-rules.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { DELETE_FROM, UPDATE_AND_DELETE } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
import { INVALID_ID, readStreamIds, withErrorText } from "./stream-arguments.ts";
import { deletionEvents } from "./stream-events.ts";
import { type DeletionPolicy, readPolicy } from "./stream-policy.ts";

const stream = new Stream();
const IDS = optionWord("ids");
/** The status codes in the reply, one per id. */
const NOT_FOUND = -1;
const DELETED = 1;
const STILL_REFERENCED = 2;

interface Deletion {
  readonly policy: DeletionPolicy;
  readonly firstId: number;
  readonly idCount: number;
}

/** Reads `[policy] IDS count id…`, in either order, from argument `first` on. Returns the request or an error text. */
function readDeletion(argv: Argv, first: number): Deletion | string {
  let policy: DeletionPolicy | undefined;
  let ids: Omit<Deletion, "policy"> | undefined;
  for (let at = first; at < argv.count; at++) {
    const named = policy === undefined ? readPolicy(argv, at) : undefined;
    if (named !== undefined) policy = named;
    else if (at + 1 < argv.count && isWord(argv, at, IDS)) {
      const idCount = readClampedInteger(argv, at + 1) ?? 0;
      if (idCount < 1) return "ERR Number of IDs must be a positive integer";
      if (idCount > argv.count - at - 2) return "ERR The `numids` parameter must match the number of arguments";
      ids = { firstId: at + 2, idCount };
      at += 1 + idCount;
    } else return ERRORS.syntax;
  }
  return ids === undefined ? "ERR IDS option is required" : { ...ids, policy: policy ?? "keepref" };
}

class Deleter {
  #hasDeleted = false;
  readonly #policy: DeletionPolicy;
  readonly references: StreamReferences | undefined;

  constructor(policy: DeletionPolicy) {
    this.#policy = policy;
    this.references = policy === "keepref" ? undefined : new StreamReferences(stream);
  }

  delete(id: StreamId): number {
    if (this.#policy === "acked" && this.references?.has(id)) return STILL_REFERENCED;
    if (this.#policy === "delref") this.references?.drop(id);
    if (!stream.delete(id)) return NOT_FOUND;
    this.#hasDeleted = true;
    return DELETED;
  }

  /**
   * Acknowledges and deletes one entry, and returns its status code. An id that is not pending in the group gives NOT_FOUND.
   * A pending id can give DELETED even if its entry was deleted earlier.
   */
  acknowledge(group: StreamGroup, id: StreamId): number {
    const pending = group.findPending(id);
    if (pending === undefined) return NOT_FOUND;
    group.deletePending(pending);
    return this.delete(id) === STILL_REFERENCED ? STILL_REFERENCED : DELETED;
  }

  save(): void {
    if (this.#hasDeleted) stream.save();
    else stream.saveGroups();
  }
}

function executeDeletion({ argv, reply, tx }: DataContext, hasGroup: boolean): string | void {
  if (!stream.open(tx, argv, 1)) return ERRORS.wrongType;
  const deletion = readDeletion(argv, hasGroup ? 3 : 2);
  if (typeof deletion === "string") return deletion;
  const { policy, firstId, idCount } = deletion;
  const group = hasGroup ? stream.findGroup(argv.view(2)) : undefined;
  if (hasGroup ? group === undefined : !stream.exists) {
    reply.array(idCount);
    for (let i = 0; i < idCount; i++) reply.integer(NOT_FOUND);
    return;
  }
  const ids = readStreamIds(argv, firstId);
  if (ids.length < idCount) return INVALID_ID;
  const deleter = new Deleter(policy);
  reply.array(idCount);
  const lookUp = (id: StreamId) => {
    stream.entries.missAlso(id);
    group?.readToChange(id);
    deleter.references?.readToDrop(id);
  };
  visitAhead(ids, { tx, lookUp }, (id) =>
    reply.integer(group === undefined ? deleter.delete(id) : deleter.acknowledge(group, id)),
  );
  deleter.save();
}

export const streamDeletionCommands = defineCommands("stream", [
  {
    name: "xdelex",
    arity: -5,
    flags: ["write", "fast"],
    keys: oneKey(DELETE_FROM),
    execute: withErrorText((context) => executeDeletion(context, false)),
    events: deletionEvents,
    docs: "8.2.0 | O(G*log(N)) for each id, where G is the number of groups and N of entries and pending entries | Removes entries from a stream, with a policy for the groups that refer to them.",
  },
  {
    name: "xackdel",
    arity: -6,
    flags: ["write", "fast"],
    keys: oneKey(UPDATE_AND_DELETE),
    execute: withErrorText((context) => executeDeletion(context, true)),
    events: deletionEvents,
    misses: missesFirstKey,
    docs: "8.2.0 | O(G*log(N)) for each id, where G is the number of groups and N of entries and pending entries | Acknowledges pending entries of a group and removes them from the stream, with a policy for the other groups.",
  },
]);

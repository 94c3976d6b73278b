/** XGROUP: makes and removes groups and consumers. Its subcommands have the key in argument 2 and the group in argument 3. */

import type { Argv } from "../../base/argv.ts";
import { type StreamGroup, UNKNOWN_READ } from "../../datatypes/stream/consumer-group.ts";
import { Stream } from "../../datatypes/stream/stream.ts";
import { ERRORS, wrongSubcommandText } from "../../resp/error-texts.ts";
import { isWord, optionWord, readInteger } from "../argument-reader.ts";
import { always, counted, when } from "../events/event-rules.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { DELETE_FROM, INSERT, UPDATE } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
import { INVALID_ID, isSign, noGroupText, readAnyId, readStreamId, withErrorText } from "./stream-arguments.ts";
import { visit } from "./stream-consumers.ts";
import { consumerEvents } from "./stream-events.ts";

const stream = new Stream();
const MKSTREAM = optionWord("mkstream");
const ENTRIESREAD = optionWord("entriesread");
const NO_KEY =
  "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.";

interface GroupOptions {
  mayCreate: boolean;
  entriesRead: bigint;
}

function wrongSyntaxText(argv: Argv): string {
  return wrongSubcommandText(argv.text(1), "XGROUP");
}

function readOptions(argv: Argv, takesMkstream: boolean): GroupOptions | string {
  const options = { mayCreate: false, entriesRead: UNKNOWN_READ };
  for (let at = 5; at < argv.count; at++) {
    if (takesMkstream && isWord(argv, at, MKSTREAM)) options.mayCreate = true;
    else if (at + 1 < argv.count && isWord(argv, at, ENTRIESREAD)) {
      const read = readInteger(argv, ++at);
      if (read === undefined) return ERRORS.notInteger;
      if (read < UNKNOWN_READ) return "ERR value for ENTRIESREAD must be positive or -1";
      options.entriesRead = BigInt(read);
    } else return wrongSyntaxText(argv);
  }
  return options;
}

/** Opens the stream and returns the group, or undefined if it has no such group. Returns an error text for a missing or wrong key. */
function findGroup({ argv, tx }: DataContext): StreamGroup | string | undefined {
  if (!stream.open(tx, argv, 2)) return ERRORS.wrongType;
  return stream.exists ? stream.findGroup(argv.view(3)) : NO_KEY;
}

function executeCreate(context: DataContext): string | void {
  const { argv, reply, tx } = context;
  const options = readOptions(argv, true);
  if (typeof options === "string") return options;
  const found = findGroup(context);
  if (typeof found === "string" && !(found === NO_KEY && options.mayCreate)) return found;
  if (argv.count > 8) return wrongSyntaxText(argv);
  const streamEnd = stream.exists ? stream.lastId : 0n;
  const lastId = isSign(argv, 4, "$") ? streamEnd : readStreamId(argv, 4);
  if (lastId === undefined) return INVALID_ID;
  if (typeof found === "object") return "BUSYGROUP Consumer Group name already exists";
  if (!stream.exists) stream.create(tx);
  const group = stream.createGroup(argv.view(3));
  group.lastId = lastId;
  group.entriesRead = options.entriesRead;
  group.store();
  stream.save();
  reply.ok();
}

function executeSetid(context: DataContext): string | void {
  const { argv, reply } = context;
  const options = readOptions(argv, false);
  if (typeof options === "string") return options;
  const group = findGroup(context) ?? noGroupText(argv);
  if (typeof group === "string") return group;
  if (argv.count > 7) return wrongSyntaxText(argv);
  const lastId = isSign(argv, 4, "$") ? stream.lastId : readAnyId(argv, 4, 0n);
  if (lastId === undefined) return INVALID_ID;
  group.lastId = lastId;
  group.entriesRead = options.entriesRead;
  group.store();
  stream.save();
  reply.ok();
}

function executeDestroy(context: DataContext): string | void {
  const group = findGroup(context);
  if (typeof group === "string") return group;
  group?.destroy();
  stream.saveGroups();
  context.reply.integer(group === undefined ? 0 : 1);
}

function executeCreateconsumer(context: DataContext): string | void {
  const { argv, reply } = context;
  const group = findGroup(context) ?? noGroupText(argv);
  if (typeof group === "string") return group;
  const isNew = group.findConsumer(argv.view(4)) === undefined;
  if (isNew) visit(context, group, { nameIndex: 4, outcome: "served" });
  stream.saveGroups();
  reply.integer(isNew ? 1 : 0);
}

function executeDelconsumer(context: DataContext): string | void {
  const { argv, reply } = context;
  const group = findGroup(context) ?? noGroupText(argv);
  if (typeof group === "string") return group;
  const consumer = group.findConsumer(argv.view(4));
  reply.integer(consumer === undefined ? 0 : group.deleteConsumer(consumer));
  stream.saveGroups();
}

export const streamGroupCommands = defineCommands("stream", [
  {
    name: "xgroup|create",
    arity: -5,
    flags: ["write", "denyoom"],
    keys: oneKey(INSERT, 2),
    execute: withErrorText(executeCreate),
    events: when(always, "t", "xgroup-create"),
    docs: "5.0.0 | O(log(N)) where N is the number of groups, consumers and pending entries | Makes a consumer group.",
  },
  {
    name: "xgroup|setid",
    arity: -5,
    flags: ["write"],
    keys: oneKey(UPDATE, 2),
    execute: withErrorText(executeSetid),
    events: when(always, "t", "xgroup-setid"),
    docs: "5.0.0 | O(log(N)) where N is the number of groups, consumers and pending entries | Sets the id behind which a group reads on.",
  },
  {
    name: "xgroup|destroy",
    arity: 4,
    flags: ["write"],
    keys: oneKey(DELETE_FROM, 2),
    execute: withErrorText(executeDestroy),
    events: when(counted, "t", "xgroup-destroy"),
    docs: "5.0.0 | O(P) where P is the number of the group's pages; O(1) for the only group | Removes a group with its consumers and pending entries.",
  },
  {
    name: "xgroup|createconsumer",
    arity: 5,
    flags: ["write", "denyoom"],
    keys: oneKey(INSERT, 2),
    execute: withErrorText(executeCreateconsumer),
    events: consumerEvents,
    docs: "6.2.0 | O(log(N)) where N is the number of groups, consumers and pending entries | Adds a consumer to a group.",
  },
  {
    name: "xgroup|delconsumer",
    arity: 5,
    flags: ["write"],
    keys: oneKey(DELETE_FROM, 2),
    execute: withErrorText(executeDelconsumer),
    events: consumerEvents,
    docs: "5.0.0 | O(M*log(N)) where N is the number of pending entries and M of the consumer's | Removes a consumer with its pending entries.",
  },
]);

/** Pika's HSCANX, PKHSCANRANGE and PKHRSCANRANGE: fields of a hash in byte order. Each call reads the whole hash. */

import { Hash } from "../../datatypes/collections/hash.ts";
import { createPage, isInRange, type RangeSyntax, readNameRange, replyPage } from "../elements/name-range.ts";
import { openCollection } from "../elements/open-collection.ts";
import { gather } from "../steps/gathering.ts";
import type { DataContext } from "../table/command.ts";
import { defineCommands } from "../table/command-rows.ts";
import { READ } from "../table/key-access.ts";
import { oneKey } from "../table/keys.ts";
import { StoredFields } from "./live-fields.ts";

const hash = new Hash();
const fields = new StoredFields(hash);

function executeHashRange(context: DataContext, syntax: RangeSyntax): void {
  const { argv, reply } = context;
  const range = readNameRange(argv, syntax);
  if (typeof range === "string") {
    reply.error(range);
    return;
  }
  if (!openCollection(context, hash)) return;
  const page = gather(context, fields, () => {
    const list = createPage(range, reply.checkRoom);
    const take = () => {
      const isWanted = fields.isLive && isInRange(range, hash.element);
      if (isWanted) list.offer({ score: 0, name: hash.element, payload: hash.value, note: 0 });
      return true;
    };
    return { spans: [{ from: 0, to: fields.count() }], list, take };
  });
  if (page === undefined) return;
  const { payload } = page;
  replyPage(reply, { page, limit: range.limit }, () => reply.bulk(payload.buf, payload.start, payload.end));
}

export const hashRangeCommands = defineCommands("hash", [
  {
    name: "hscanx",
    arity: -3,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: (context) => executeHashRange(context, "hscanx"),
    docs: "1.0.0 | O(N) for each call, where N is the number of fields of the hash | Pika's: reads fields and values in byte order, from a field on.",
  },
  {
    name: "pkhscanrange",
    arity: -4,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: (context) => executeHashRange(context, "forward"),
    docs: "1.0.0 | O(N) for each call, where N is the number of fields of the hash | Pika's: reads the fields and values between two fields, in byte order.",
  },
  {
    name: "pkhrscanrange",
    arity: -4,
    flags: ["readonly"],
    keys: oneKey(READ),
    execute: (context) => executeHashRange(context, "hashReverse"),
    docs: "1.0.0 | O(N) for each call, where N is the number of fields of the hash | Pika's: reads the fields and values between two fields, in reverse byte order.",
  },
]);

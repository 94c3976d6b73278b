/**
 * Writes the key specifications in the reply of COMMAND INFO,
 * derived from the `keys` of a command's definition. Source: redis.io/docs/latest/develop/reference/key-specs.
 */

import type { KeyGroup } from "../../../commands/table/keys.ts";
import type { ReplyWriter } from "../../../resp/reply.ts";

export function replyKeyGroup(reply: ReplyWriter, { access, first, last, step, search }: KeyGroup): void {
  reply.map(3);
  reply.bulkText("flags");
  reply.set(access.flags.length);
  for (const flag of access.flags) reply.simple(flag);
  if (search === "unknown") {
    for (const name of ["begin_search", "find_keys"]) replyPart(reply, [name, "unknown"], {});
    return;
  }
  if (typeof search === "string") replyPart(reply, ["begin_search", "index"], { index: first });
  else replyPart(reply, ["begin_search", "keyword"], { keyword: search.keyword, startfrom: first });
  // If the range after a keyword runs to the last argument, as in XREAD STREAMS, only its first half are keys.
  const limit = typeof search === "object" && last < 0 ? 2 : 0;
  if (search === "count") replyPart(reply, ["find_keys", "keynum"], { keynumidx: 0, firstkey: 1, keystep: step });
  else replyPart(reply, ["find_keys", "range"], { lastkey: last, keystep: step, limit });
}

type Part = readonly [name: string, type: string];

function replyPart(reply: ReplyWriter, [name, type]: Part, spec: Readonly<Record<string, number | string>>): void {
  reply.bulkText(name);
  reply.map(2);
  reply.bulkText("type");
  reply.bulkText(type);
  reply.bulkText("spec");
  const fields = Object.entries(spec);
  reply.map(fields.length);
  for (const [field, value] of fields) {
    reply.bulkText(field);
    if (typeof value === "string") reply.bulkText(value);
    else reply.integer(value);
  }
}

/**
 * Splits a multi-key command such as MGET into one command per slot, and joins their replies. Pure.
 * Invariant: if a slot's command fails, the joined reply is the error that `chooseError` picks.
 * The other slots' commands have still run, because a split command is not atomic.
 */

import { Argv } from "../../base/argv.ts";
import { type SlotLayout, slotOf } from "../../meta/slot.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { chooseError, lineEnd, replyEnd } from "../../resp/reply-scan.ts";
import type { DataCommand, FanOut } from "../table/command.ts";
import { findKeyPositions } from "../table/keys.ts";
import { sumOf } from "./leader-join.ts";

/** Up to this many keys, a linear search for a slot's group of keys is faster than a Map. */
const FEW_KEYS = 16;

/** The part of a command that goes to one slot. */
export interface SlotPart {
  readonly slot: number;
  readonly argv: Argv;
  /** For each key of the part, its place among the keys of the whole command. */
  readonly places: readonly number[];
}

/**
 * Returns one part for each slot, in the order in which the slots first appear. The parts point into the command's buffer.
 * Every part gets the command's trailing arguments, such as the path of JSON.MGET.
 */
export function splitCommand({ keys }: DataCommand, argv: Argv, layout: SlotLayout): readonly SlotPart[] {
  const positions = findKeyPositions(keys, argv) ?? [];
  const step = keys.kind === "range" ? keys.step : 1;
  const groups: { readonly slot: number; readonly places: number[] }[] = [];
  const groupOfSlot = positions.length > FEW_KEYS ? new Map<number, (typeof groups)[number]>() : undefined;
  for (let place = 0; place < positions.length; place++) {
    const position = positions[place] as number;
    const slot = slotOf(argv.buf, argv.start(position), argv.end(position), layout);
    const group = groupOfSlot ? groupOfSlot.get(slot) : groups.find((one) => one.slot === slot);
    if (group !== undefined) group.places.push(place);
    else {
      const added = { slot, places: [place] };
      groups.push(added);
      groupOfSlot?.set(slot, added);
    }
  }
  const tailStart = (positions.at(-1) ?? 0) + step;
  const parts: SlotPart[] = [];
  for (const { slot, places } of groups) {
    const part = Argv.unfilled(argv.buf, 1 + places.length * step + argv.count - tailStart);
    part.database = argv.database;
    part.set(0, argv.start(0), argv.end(0));
    let at = 1;
    for (const place of places) {
      const position = positions[place] as number;
      for (let i = position; i < position + step; i++) part.set(at++, argv.start(i), argv.end(i));
    }
    for (let i = tailStart; i < argv.count; i++) part.set(at++, argv.start(i), argv.end(i));
    parts.push({ slot, argv: part, places });
  }
  return parts;
}

const SIMPLE_STRING = 0x2b;

/** One slot's reply to a split command. `places` are the positions of that slot's keys among the keys of the whole command. */
export interface AnsweredPart {
  readonly places: readonly number[];
  readonly reply: Buffer;
}

/** Writes one reply for the replies to the parts of a command that was split by keys. */
export function joinParts(
  join: Extract<FanOut, { over: "keys" }>["join"],
  parts: readonly AnsweredPart[],
  into: ReplyWriter,
): void {
  const error = chooseError(parts.map((part) => part.reply));
  if (error !== undefined) into.raw(error);
  else if (join === "ok") joinOks(parts, into);
  else if (join === "sum") into.integer(sumOf(parts.map((part) => part.reply)));
  else joinArrays(parts, into);
}

/** Replies OK if all parts did, and null otherwise. A part of JSON.MSET replies null if it skipped a value. */
function joinOks(parts: readonly AnsweredPart[], into: ReplyWriter): void {
  if (parts.every(({ reply }) => reply[0] === SIMPLE_STRING)) into.ok();
  else into.nil();
}

/** Merges the parts' arrays in the order of the command's keys. Each array is already in that order, so it is read only once. */
function joinArrays(parts: readonly AnsweredPart[], into: ReplyWriter): void {
  const partOfPlace = new Uint32Array(parts.reduce((sum, { places }) => sum + places.length, 0));
  for (const [index, { places }] of parts.entries()) for (const place of places) partOfPlace[place] = index;
  const starts = parts.map(({ reply }) => lineEnd(reply, 0));
  into.array(partOfPlace.length);
  for (const index of partOfPlace) {
    const { reply } = parts[index] as AnsweredPart;
    const start = starts[index] as number;
    const end = replyEnd(reply, start);
    into.raw(reply, start, end);
    starts[index] = end;
  }
}

/**
 * Compares strings byte by byte. Two HyperLogLogs count as equal if their registers are equal, even if their bytes differ.
 * Their bytes can differ because PFCOUNT caches its result in the string,
 * and servers switch to the dense encoding at different times.
 */

import { readRegisters } from "../../node/datatypes/hyperloglog/hyperloglog.ts";
import { formatNumber, quote } from "../../operator/redis/writer/progress.ts";
import type { Elements } from "../../operator/redis/writer/values.ts";
import { findFirstMismatch } from "./first-mismatch.ts";
import { type Both, contrast, type Difference, differ, mapBoth, SIDES } from "./sides.ts";

/** Strings up to this size are shown whole. */
const SHOWN_BYTES = 100;

export async function compareStrings(strings: Both<Buffer>): Promise<Difference | undefined> {
  const { source, target } = strings;
  if (source.equals(target)) return undefined;
  const values = [source, target];
  const [one, other] = values.map(readRegisters);
  if (one !== undefined && other !== undefined) {
    const isEqual = Buffer.compare(one, other) === 0;
    return isEqual ? undefined : differ("value", "the registers of the HyperLogLog differ", { values: [one, other] });
  }
  if (SIDES.every((side) => strings[side].length <= SHOWN_BYTES))
    return differ("value", `its value is ${contrast(strings, quote)}`);
  return await compareLargeStrings(mapBoth((side) => [[strings[side]]]));
}

export async function compareLargeStrings(
  pieces: Both<AsyncIterable<Elements> | Iterable<Elements>>,
): Promise<Difference | undefined> {
  const bytesOf = async function* (side: keyof typeof pieces) {
    for await (const piece of pieces[side]) yield* piece;
  };
  const mismatch = await findFirstMismatch<number>(mapBoth(bytesOf), (source, target) => source === target);
  if (mismatch === undefined) return undefined;
  const bytes = contrast<number | undefined>(mismatch, (byte) =>
    byte === undefined ? "nothing" : quote(Buffer.of(byte)),
  );
  return differ("value", `byte ${formatNumber(mismatch.index)} is ${bytes}`, { element: String(mismatch.index) });
}

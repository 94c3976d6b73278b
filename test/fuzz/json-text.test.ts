/**
 * Fuzzes the JSON validator with mutated texts. It must accept exactly the texts that the reference model accepts, and produce
 * the same output. Use `TEST_BUDGET=100` for a long run.
 */

import { expect, test } from "vitest";
import { Prng } from "../../node/base/prng.ts";
import { compactByModel, compactByProduct, randomJsonText } from "../support/json/text-model.ts";
import { budget, seedOr } from "../support/random-budget.ts";

const PIECES = [
  ...'[]{},:"\\/ \n\f\0-+.eE019utn',
  ...["\\u", "\\ud83d", "\\uDE00", "\\u00", "e999", "true", '"":0,', "[".repeat(127), "\xef\xbb\xbf", "\x80", "\xff"],
  ...["\xc0\x80", "\xc2", "\xe0\x9f\xbf", "\xe0\xa0\x80", "\xed\x9f\xbf", "\xed\xa0\x80", "\xf0\x8f\xbf\xbf"],
  ...["\xf0\x90\x80\x80", "\xf4\x8f\xbf\xbf", "\xf4\x90\x80\x80", "\xf5\x80\x80\x80"],
];

test("the JSON validator accepts and rejects the same mutated texts as the reference model", () => {
  const seed = seedOr(1);
  const random = new Prng(seed);
  const rounds = budget(4000);
  let acceptedCount = 0;
  for (let round = 0; round < rounds; round++) {
    let text = Buffer.from(randomJsonText(random, { isTidy: round % 2 === 0, levels: round % 3 })).toString("latin1");
    let behind = "";
    for (let count = 1 + random.nextBelow(2); count > 0; count--) {
      const at = random.nextBelow(text.length + 1);
      const piece = PIECES[random.nextBelow(PIECES.length + 8)] ?? "";
      // Sometimes truncate the text, and leave the rest behind it in the buffer. The validator must not read past the end.
      if (random.nextBelow(8) === 0) [text, behind] = [text.slice(0, at), text.slice(at)];
      else text = text.slice(0, at) + piece + text.slice(at + random.nextBelow(2));
    }
    const bytes = Buffer.from(text, "latin1");
    const wanted = compactByModel(bytes);
    expect(compactByProduct(bytes, behind), `seed ${seed}: ${JSON.stringify(text)}`).toEqual(wanted);
    if (wanted !== undefined) acceptedCount++;
  }
  expect(acceptedCount).toBeGreaterThan(rounds / 20);
  expect(acceptedCount).toBeLessThan(rounds / 2);
});

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { finishSteps } from "../../../../node/base/steps.ts";
import { COLLECTION_ENCODINGS, RdbElement } from "../../../../node/datatypes/dump/rdb-elements.ts";
import { RdbReader, RefusedPayload } from "../../../../node/datatypes/dump/rdb-reader.ts";
import { EXAMPLES } from "../../../support/commands/rdb-examples.ts";
import { budget } from "../../../support/random-budget.ts";

/** Parses the RDB value `body`, placed between `filler` bytes. Returns its elements, or the error that rejected it. */
function walkWithin(body: Buffer, filler: number): string[] {
  const around = Buffer.alloc(16, filler);
  const range = { buf: Buffer.concat([around, body, around]), start: 16, end: 16 + body.length };
  const reader = new RdbReader(range, (sizeBytes) => expect(sizeBytes).toBeLessThanOrEqual(88 * body.length));
  const element = new RdbElement();
  const seen: string[] = [];
  const note = () => {
    for (const { buf, start, end } of [element.name, element.value]) seen.push(buf.toString("hex", start, end));
    seen.push(String(element.score));
  };
  try {
    const encoding = COLLECTION_ENCODINGS[reader.u8()];
    if (encoding === undefined) reader.string(element.name);
    else finishSteps(encoding.walk(reader, element, note));
    note();
    return seen;
  } catch (thrown) {
    if (!(thrown instanceof RefusedPayload)) throw thrown;
    return [thrown.message];
  }
}

test("reading a corrupt RDB value always terminates, and never reads outside the value's bytes", async () => {
  const changes = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 4 });
  const cut = fc.oneof(fc.constant(0), fc.nat(12));
  await fc.assert(
    fc.property(fc.constantFrom(...EXAMPLES), changes, cut, ([, , hex], edits, cutBytes) => {
      const whole = Buffer.from(hex.replaceAll(" ", ""), "hex");
      for (const [at, byte] of edits) whole[at % whole.length] = byte;
      const body = whole.subarray(0, Math.max(0, whole.length - cutBytes));
      const seen = walkWithin(body, 0);
      expect(seen).not.toContain("NaN");
      expect(walkWithin(body, 0xff)).toEqual(seen);
    }),
    { numRuns: budget(3000) },
  );
});

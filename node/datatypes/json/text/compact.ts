/** Turns a client's JSON text into the compact text that is stored (docs/formats/json.md). */

import { isPauseDue, PAUSE_BYTES, type Steps } from "../../../base/steps.ts";
import { MAX_DOCUMENT_BYTES } from "../limits.ts";
import { JsonFault, TOO_LARGE } from "./fault.ts";
import { Validator } from "./validator.ts";

export interface CompactJson {
  /** The compact text. It is a view of the input if that was already compact, and otherwise a new buffer. */
  readonly text: Buffer;
  /** 0 for a scalar, 1 for a container of scalars, and so on. */
  readonly depth: number;
}

const COPY_STEP_BYTES = 256 * 1024;

/**
 * An idle Validator, kept because creating one is expensive. `compactJson` clears this variable while it uses the validator.
 * If that call pauses or never finishes, the next call creates its own.
 */
let spare: Validator | undefined;

/**
 * Validates the JSON text `buf[start, end)`, and returns its compact form. The bytes must not change until this finishes.
 * The size limit applies to the input, including its white space.
 */
export function* compactJson(buf: Buffer, start: number, end: number): Steps<CompactJson | JsonFault> {
  if (end - start > MAX_DOCUMENT_BYTES) return TOO_LARGE;
  const input = buf.subarray(start, end);
  const validator = spare ?? new Validator();
  spare = undefined;
  validator.reset(input);
  while (validator.at < input.length) {
    const from = validator.at;
    validator.advance(Math.min(input.length, from + PAUSE_BYTES));
    if (validator.fault !== undefined) break;
    if (validator.needsOutput) {
      const output = Buffer.allocUnsafe(input.length);
      for (let at = 0; at < validator.at; at += COPY_STEP_BYTES) {
        if (at > 0) yield;
        input.copy(output, at, at, Math.min(validator.at, at + COPY_STEP_BYTES));
      }
      validator.setOutput(output);
    }
    if (isPauseDue(validator.at - from)) yield;
  }
  const text = validator.fault ?? validator.finish();
  const { duplicates, maxDepth } = validator;
  validator.reset();
  spare = validator;
  if (text instanceof JsonFault) return text;
  if (duplicates === undefined) return { text, depth: maxDepth };
  // Run the validator again to recompute `depth`. The most deeply nested value may have been in a removed duplicate.
  const unique = yield* duplicates.remove(text);
  return yield* compactJson(unique, 0, unique.length);
}

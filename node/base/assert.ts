/**
 * Assertions check invariants of our own code. They are never used for a client's or an operator's mistake.
 * They stay on in production. A failed assertion ends the command or the process.
 */

/** Thrown when an invariant of the program does not hold. */
export class AssertionError extends Error {
  override readonly name = "AssertionError";
}

/**
 * Checks an invariant. `message` says what must hold, not what went wrong.
 * @throws AssertionError when `condition` is false.
 */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionError(message);
}

/**
 * Returns `value`, and asserts that it is neither null nor undefined.
 * Use it where the types cannot prove that, as for an array element.
 */
export function present<T>(value: T | undefined | null, what: string): T {
  if (value === undefined || value === null) throw new AssertionError(`${what} must be present`);
  return value;
}

/** Call this in the `default` branch of a switch. The code then compiles only if all cases are handled. */
export function unreachable(value: never): never {
  throw new AssertionError(`unexpected value ${String(value)}`);
}

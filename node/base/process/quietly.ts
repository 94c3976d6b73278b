/**
 * Suppresses the warning that Node prints at the first use of an experimental API.
 * It would put a line of plain text into the JSON log on standard error.
 */

/** Runs `use` with Node's process warnings suppressed. */
export function quietly<Result>(use: () => Result): Result {
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    return use();
  } finally {
    process.emitWarning = emitWarning;
  }
}

/**
 * Reports tests that cannot run on this machine, and the missing prerequisite, once for each test file.
 * Under CI=true, a missing prerequisite is a failure, because CI must run every test.
 * Tests that the developer's own settings rule out are reported too, but never fail.
 */

/**
 * Returns whether the tests can run, and reports them if they cannot.
 * @param what names the tests, such as "tests on a real etcd".
 * @param lacks says which prerequisite is missing and how to get it, or is "" if none is missing.
 */
export function canRun(what: string, lacks: string): boolean {
  if (lacks === "") return true;
  if (process.env.CI === "true") throw new Error(`CI=true, and this machine cannot run ${what}: ${lacks}`);
  return sayNotRun(what, lacks);
}

/** Reports tests as not run, without failing under CI=true. Call this directly if the developer's own settings rule them out. */
export function sayNotRun(what: string, why: string): false {
  process.stderr.write(`NOT RUN: ${what} (${why})\n`);
  return false;
}

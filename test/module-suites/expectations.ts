/** Lists the client libraries' tests that are expected to fail against Pika, and checks a run's outcomes against that list. */

export interface Outcome {
  readonly name: string;
  readonly result: "passed" | "failed" | "skipped";
  /** The error, or why the test was skipped. */
  readonly detail: string;
}

export interface Expectation {
  readonly tests: readonly string[];
  /** The pattern that the failure message must match, so that a failure for another reason is still reported. */
  readonly detail: RegExp;
  readonly reason: string;
}

export const REDIS_PY: readonly Expectation[] = [
  {
    tests: [
      "test_bloom.py::test_bf_reserve",
      ...["test_create", "test_bf_false_flags_are_not_sent"].flatMap((name) => [
        `test_bloom.py::${name}`,
        `test_asyncio/test_bloom.py::${name}[single]`,
        `test_asyncio/test_bloom.py::${name}[pool]`,
      ]),
    ],
    detail: /unknown command 'CF\.(RESERVE|INSERT)'/,
    reason: "after its Bloom filters, the test creates a cuckoo filter",
  },
];

export const REDIS_OM: readonly Expectation[] = [
  {
    tests: ["test_redis_om.py::test_find"],
    detail: /unknown command 'FT\.SEARCH'/,
    reason: "there is no search",
  },
];

/** Returns a message for each test with an unexpected outcome, and for each listed test that did not run. */
export function findSurprises(outcomes: readonly Outcome[], expectations: readonly Expectation[]): string[] {
  const listed = new Map(expectations.flatMap((one) => one.tests.map((name) => [name, one] as const)));
  const surprises = outcomes.flatMap(({ name, result, detail }) => {
    const expected = listed.get(name);
    if (expected === undefined) return result === "passed" ? [] : [`${name} ${result}\n${detail}`];
    if (result === "failed" && expected.detail.test(detail)) return [];
    return [`${name} ${result}, but is listed as failing with ${expected.detail}\n${detail}`];
  });
  const ran = new Set(outcomes.map(({ name }) => name));
  const missing = [...listed.keys()].filter((name) => !ran.has(name));
  return [...surprises, ...missing.map((name) => `${name} is listed, but did not run`)];
}

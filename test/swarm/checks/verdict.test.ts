import { expect, test } from "vitest";
import { SeedVerdict, Stuck } from "./verdict.ts";

const create = (patienceMs: number) => new SeedVerdict(patienceMs, () => undefined);

test("problems and errors that pass are no violation", async () => {
  const verdict = create(60_000);
  const answers = [() => ["not ready"], () => Promise.reject(new Error("refused")), () => []];
  await verdict.demand("healing", () => answers.shift()?.() ?? ["asked again"]);
  expect([answers, verdict.violations]).toEqual([[], []]);
});

test("a problem that lasts is a violation, and so is a question without an answer", async () => {
  const verdict = create(20);
  expect(await verdict.expect("service", () => ["a", "b", "c", "d", "e"])).toBe(false);
  await expect(verdict.demand("reply", () => new Promise(() => undefined))).rejects.toThrow(Stuck);
  expect(verdict.violations).toEqual([
    ...["a", "b", "c", "and 2 more"].map((problem) => `start: no service within 0.02 s: ${problem}`),
    "start: no reply within 0.02 s: no answer",
  ]);
});

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { PARTS_BY_TARGET } from "../parts/parts.ts";
import { listTestFiles } from "../suites.ts";
import { makeFolder } from "../support/temporary-folder.ts";
import { NightlyRun, type RunMake } from "./nightly-run.ts";
import { PARTS, selectParts } from "./parts.ts";

const read = (path: string) => readFileSync(join(import.meta.dirname, "../..", path), "utf8");
const DRAW = { seed: 77, length: 1 };

test("a run goes on after a failure, and a resumed one repeats only what has not passed, with the same seeds", async () => {
  const folder = makeFolder();
  const calls: string[] = [];
  const make =
    (failing: string, interrupted: string): RunMake =>
    async (args) => {
      if (args[1] === interrupted) throw new Error("interrupted");
      calls.push(args.join(" "));
      return { hasPassed: args[0] !== failing, commit: "abc", seconds: 1 };
    };
  const names = selectParts(["image", "soak", "prometheus"]);
  await expect(NightlyRun.begin(folder, DRAW).run(names, make("soak", "PART=image"))).rejects.toThrow("interrupted");
  expect(NightlyRun.resume(folder).summary()).toEqual(
    expect.arrayContaining([expect.stringMatching(/^FAILED +soak .*soak\.log$/), "NOT RUN  image"]),
  );
  expect(await NightlyRun.resume(folder).run(["soak"], make("soak", ""))).toBe(false);
  const resumed = NightlyRun.resume(folder);
  expect(await resumed.run(names, make("", ""))).toBe(true);
  const soak = "soak MINUTES=30 TEST_SEED=77";
  const long = (part: string) => `test-long PART=${part} TEST_SEED=77`;
  expect(calls).toEqual([soak, long("prometheus"), soak, soak, long("image")]);
  expect(resumed.summary().at(-1)).toBe(`3 passed, 0 failed, ${Object.keys(PARTS).length - 3} skipped`);
  expect(NightlyRun.begin(folder, DRAW).summary().at(-1)).toMatch(/^0 passed/);
});

test("a group selects its parts, and a wrong name or a missing run is refused", () => {
  expect(selectParts(["apps"])).toEqual(["apps-default", "apps-consistent", "apps-modules"]);
  expect(() => selectParts(["app"])).toThrow("PARTS names app, but the parts are swarm,");
  expect(() => NightlyRun.resume(makeFolder())).toThrow("no run to resume");
});

test("each part is a target of make, and a part of that target", () => {
  const targets = read("Makefile").match(/^[a-z-]+(?=:)/gm);
  for (const [target, ...variables] of Object.values(PARTS).map((part) => part(DRAW))) {
    expect(targets).toContain(target);
    const name = variables.find((variable) => variable.startsWith("PART="))?.slice("PART=".length);
    if (name !== undefined) expect(Object.keys(PARTS_BY_TARGET[target as "sim"])).toContain(name);
  }
});

test("CI or the nightly run covers every test file", () => {
  const inCi = read("Makefile").match(/(?<=^\t(\w+=\S+ )?\$\(VITEST\) ).*/gm) ?? [];
  const atNight = Object.values(PARTS)
    .map((part) => part(DRAW))
    .flatMap(([target, part = ""]) => (target === "test-long" ? PARTS_BY_TARGET[target][part.slice(5)]?.args : []));
  const words = [...inCi.flatMap((line) => line.split(" ")), ...atNight];
  const left = [...listTestFiles()]
    .filter(([project]) => !words.includes(project))
    .flatMap(([, files]) =>
      files.filter((file) => !words.some((word) => word?.includes("/") && file.startsWith(word))),
    );
  expect(left).toEqual([]);
});

/**
 * Static checks of the GitHub workflows, which cannot be run in a test. They find steps that would fail or be omitted on GitHub.
 */

import { spawnSync } from "node:child_process";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { parse } from "yaml";
import { ROOT, run } from "../../packaging/checkout.ts";
import { PARTS, selectParts } from "../nightly/parts.ts";
import { hasMicromamba, installCondaProgram, MICROMAMBA_ADVICE } from "../support/conda.ts";
import { canRun } from "../support/not-run.ts";

interface Job {
  readonly permissions?: Readonly<Record<string, string>>;
  readonly container?: { readonly options?: string };
  readonly steps?: readonly { readonly if?: string; readonly run?: string; readonly uses?: string }[];
}

const ACTIONLINT = { name: "actionlint", version: "1.7.12" };
const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");
const paths = globSync(".github/workflows/*", { cwd: ROOT });
const workflows = paths.map((path) => parse(read(path)) as { permissions: unknown; jobs: Record<string, Job> });
const jobs = workflows.flatMap((workflow) => Object.entries(workflow.jobs));

test.runIf(canRun("actionlint", hasMicromamba() ? "" : MICROMAMBA_ADVICE))("actionlint accepts the workflows", () => {
  const actionlint = installCondaProgram(ACTIONLINT, "actionlint");
  const { status, stdout, stderr } = spawnSync(actionlint, paths, { cwd: ROOT, encoding: "utf8" });
  expect({ status, output: stdout + stderr }).toEqual({ status: 0, output: "" });
});

test("they call only targets that the Makefile has", () => {
  const scripts = jobs.flatMap(([, job]) => job.steps ?? []).map((step) => step.run ?? "");
  const called = [...scripts.join("\n").matchAll(/(?:^|\()make (?:--silent )?([a-z-]+)/gm)].map(([, target]) => target);
  expect(called).toEqual(expect.arrayContaining(["test", "nightly", "release", "release-publish"]));
  expect(called.filter((target) => !read("Makefile").includes(`\n${target}:`))).toEqual([]);
});

test("only the job that publishes may write, and it uses only GitHub's own actions", () => {
  expect(workflows.map(({ permissions }) => permissions)).toEqual(paths.map(() => ({ contents: "read" })));
  const privileged = jobs.filter(([, job]) => job.permissions !== undefined);
  expect(privileged.map(([name]) => name)).toEqual(["publish"]);
  const owners = privileged.flatMap(([, job]) => job.steps ?? []).flatMap(({ uses }) => uses?.split("/")[0] ?? []);
  expect(new Set(owners)).toEqual(new Set(["actions"]));
});

test("every attestation is left out in a private repository", () => {
  const steps = jobs.flatMap(([, job]) => job.steps ?? []).filter(({ uses }) => uses?.startsWith("actions/attest"));
  expect(new Set(steps.map((step) => step.if))).toEqual(new Set(["env.IS_SIGNED == 'true'"]));
});

test("every job that installs the test tools can load the runner's kernel modules", () => {
  const installing = jobs.filter(([, job]) => job.steps?.some(({ uses }) => uses === "./.github/actions/test-tools"));
  expect(installing).not.toEqual([]);
  for (const [name, job] of installing) expect(job.container?.options, name).toMatch(/--privileged.* \/lib\/modules:/);
});

test("the groups of the nightly workflow select every part", () => {
  const groups = JSON.parse(run(process.execPath, ["test/nightly/print-groups.ts"])) as string[];
  expect(groups.flatMap((group) => selectParts([group])).toSorted()).toEqual(Object.keys(PARTS).toSorted());
});

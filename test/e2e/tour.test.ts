/**
 * docs/tour.md, pasted into a shell block by block. Only the ports, the home directory and the detection time are replaced.
 * A `text` block lists lines that the `sh` block before it prints, in any spacing. In it, `…` stands for any text.
 */

import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { DEFAULT_DATA_DIR } from "../../operator/cli/local/state-directory.ts";
import { startCommand } from "../support/operator/kubectl-plugin.ts";
import { PAUSED_DETECTION_SECONDS } from "../support/processes/detection.ts";
import { findPortBase, LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { PIKA, ROOT } from "../support/processes/program.ts";
import { makeSuiteFolder } from "../support/temporary-folder.ts";
import { waitFor } from "../support/wait-for.ts";

const PAGE = readFileSync(join(ROOT, "docs/tour.md"), "utf8");
const PRINTED_PORT_BASE = 9200;
const LONG = { timeoutMs: 60_000 };

/** The tour's command blocks that have not run yet, each with the output that the page shows for it. */
const steps = PAGE.split("```sh\n")
  .slice(1)
  .map((part) => ({
    commands: part.slice(0, part.indexOf("```")),
    promised: /```text\n([^`]*)\n```/.exec(part)?.[1]?.split("\n") ?? [],
  }));

/** A temporary directory that serves as both the reader's home directory and the checkout. */
const home = makeSuiteFolder();
let cluster: LocalClusterProcess;

function patternOf(line: string): RegExp {
  const words = line.split(/ +/).map((word) => (word === "…" ? ".+" : word.replaceAll(/[^\w]/g, "\\$&")));
  return new RegExp(`^${words.join(" +")}(?!\\w)`, "m");
}

/** Runs shell commands with the variables and working directory that the earlier blocks left. Fails if any command fails. */
async function paste(commands: string): Promise<string> {
  const adapted = commands
    .replaceAll(/\b92\d\d\b/g, (port) => `${cluster.portBase + Number(port) - PRINTED_PORT_BASE}`)
    .replace("detectionSeconds: 2}", `detectionSeconds: ${PAUSED_DETECTION_SECONDS}}`);
  const script = `set -e; . ~/variables; cd "$PWD"\n${adapted}export -p > ~/variables`;
  const env = { ...process.env, HOME: home, PATH: `${dirname(process.execPath)}:${process.env.PATH}` };
  const { code, stdout, stderr } = await startCommand(["bash", "-c", script], { cwd: home, env, input: "" }).ended;
  expect(code, commands + stdout + stderr).toBe(0);
  return stdout;
}

/**
 * Runs the page's next block, which must contain `words`, and returns its output.
 * @param isRepeated whether to repeat the block until it prints the expected output, as the page tells the reader to do.
 */
async function follow(words: string, { isRepeated = false } = {}): Promise<string> {
  const { commands = "", promised = [] } = steps.shift() ?? {};
  expect(commands).toContain(words);
  const attempt = async () => {
    const output = await paste(commands);
    for (const line of promised) expect(output).toMatch(patternOf(line));
    return output;
  };
  return isRepeated ? await waitFor(attempt, { ...LONG, what: promised.join("; ") }) : await attempt();
}

beforeAll(async () => {
  cluster = new LocalClusterProcess("demo", await findPortBase(4), join(home, "pika-tour", DEFAULT_DATA_DIR));
  mkdirSync(join(home, "bin"));
  symlinkSync(PIKA, join(home, "bin/pika"));
  symlinkSync(join(ROOT, "node_modules"), join(home, "node_modules"));
  writeFileSync(join(home, "variables"), "");
});

afterAll(async () => {
  await cluster.remove();
});

test("every command of the tour works, and prints what the page says", { timeout: 480_000 }, async () => {
  await follow("mkdir");
  await follow("pika up");
  await follow("cat > shop.js");
  await follow("cat > rush.js");

  // Pause the supervisor so that the killed node stays down. Only a failover can then let the application finish.
  const resume = cluster.pause("supervisor");
  await follow("kill -9").finally(resume);
  await follow("pika status", { isRepeated: true });

  await follow("replicas: 4");
  const holders = (await cluster.holdersOf("orders")).flat();
  expect([0, 1, 2, 3].map((node) => holders.filter((holder) => holder === node).length)).toEqual([4, 4, 4, 4]);

  await follow("backup create first");
  await follow("flushall");
  await follow("backup create after-mistake");
  await follow("pika restore");
  const orders = cluster.client(3, { username: "orders", password: "tour-only" });
  expect(await orders.dbsize()).toBe(501);
  expect(await orders.hgetall("order:400")).toEqual({ item: "tea", state: "paid" });

  await follow("pika down");
  expect(steps).toEqual([]);
});

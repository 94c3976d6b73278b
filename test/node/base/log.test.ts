import { execFileSync, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { canRun } from "../../support/not-run.ts";

/** Runs `program` and returns its parsed log lines. It runs in a child process, because the logger writes to stderr. */
function linesOf(program: string): { level: string; msg: string; part?: string }[] {
  const url = join(import.meta.dirname, "../../../node/base/log.ts");
  const code = `import { createLogger } from ${JSON.stringify(url)}; ${program}`;
  const args = ["--input-type=module", "-e", code];
  const output = execFileSync("sh", ["-c", 'exec "$0" "$@" 2>&1', process.execPath, ...args], { encoding: "utf8" });
  return output
    .split("\n")
    .filter((line) => line.startsWith("{"))
    .map((line) => JSON.parse(line));
}

test("a change of the log level applies immediately to the logger and its children", () => {
  const lines = linesOf(`
    const settings = { level: "info", fields: {} };
    const log = createLogger(settings);
    const child = log.child({ part: "p" });
    log.debug({}, "no"); log.info({}, "one");
    settings.level = "debug"; child.debug({}, "two");
    settings.level = "error"; log.warn({}, "no"); child.error({}, "three");
    settings.level = "silent"; child.error({}, "no");`);
  expect(lines.map(({ level, msg }) => `${level} ${msg}`)).toEqual(["info one", "debug two", "error three"]);
  expect(lines.map(({ part }) => part)).toEqual([undefined, "p", "p"]);
});

test("control characters in a log line are escaped, and parse back to the original text", () => {
  const url = join(import.meta.dirname, "../../../node/base/log.ts");
  const text = "\x1b\n\x7f\x9b\u202e";
  const code = `import { createLogger } from ${JSON.stringify(url)};
    createLogger({ level: "info" }).info({ text: ${JSON.stringify(text)} }, "from a client");`;
  const { stderr } = spawnSync(process.execPath, ["--input-type=module", "-e", code], { encoding: "utf8" });
  expect(stderr).toMatch(/^[ -~]+\n$/);
  expect(JSON.parse(stderr)).toMatchObject({ text });
});

const hasFullDevice = canRun("a log on a full disk", existsSync("/dev/full") ? "" : "no /dev/full");

test.runIf(hasFullDevice)("the process keeps running when its log output goes to a full disk", () => {
  const url = join(import.meta.dirname, "../../../node/base/log.ts");
  const code = `import { createLogger } from ${JSON.stringify(url)};
    const log = createLogger({ level: "info" });
    for (let i = 0; i < 1000; i++) log.warn({ pad: "x".repeat(5000) }, "full");
    console.log("goes on");`;
  const args = ["--input-type=module", "-e", code];
  const output = execFileSync("sh", ["-c", 'exec "$0" "$@" 2>/dev/full', process.execPath, ...args], {
    encoding: "utf8",
  });
  expect(output).toBe("goes on\n");
});

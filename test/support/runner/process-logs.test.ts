import { expect, onTestFinished, test } from "vitest";
import { describeLogs, trackLogger, trackLogs } from "./process-logs.ts";

const line = (level: string, msg: string) => JSON.stringify({ level, time: "2027-01-01T10:00:00.000Z", msg });
const routine = Array.from({ length: 5000 }, (_, i) => line("info", `routine ${i}`));

test("an excerpt keeps a crash's message, the warnings and the last lines, and puts the worst log first", () => {
  const crash = ["TypeError: boom", ...Array(20).fill("    at somewhere (file.ts:1:1)"), "Node.js v26"];
  const logs = {
    calm: routine.join("\n"),
    worried: [`2027-01-01T10:00:00Z stderr F ${line("warn", "disk is slow")}`, ...routine.slice(0, 50)].join("\n"),
    crashed: [...routine, ...crash].join("\n"),
  };
  onTestFinished(trackLogs(() => logs));
  const text = describeLogs(Date.now());
  expect(text).toMatch(
    /^--- crashed\n +TypeError: boom\n.*^--- worried\n +10:00:00.000 warn disk is slow.*^--- calm/ms,
  );
  expect(
    text
      .slice(text.indexOf("--- calm"))
      .match(/routine \d+/g)
      ?.slice(0, 3),
  ).toEqual(["routine 4997", "routine 4998", "routine 4999"]);
});

test("a log outlives its file, but is not shown for a later test", () => {
  let file: string | undefined = line("error", "last words");
  const startMs = Date.now();
  trackLogs(() => ({ gone: file as string }))();
  file = undefined;
  expect(describeLogs(startMs)).toContain("last words");
  expect(describeLogs(Date.now() + 1)).not.toContain("last words");
});

test("a tracked logger shows the fields of its children, and the message of an error", () => {
  const { logger, end } = trackLogger("operator");
  onTestFinished(end);
  logger.child({ cluster: "demo" }).warn({ error: new Error("refused") }, "a step failed");
  expect(describeLogs(Date.now())).toContain("warn a step failed: Error: refused { cluster: 'demo' }");
});

import { PassThrough, Readable } from "node:stream";
import { expect, test } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import { OperatingError } from "../../../../node/base/errors.ts";
import type { LogSource } from "../../../../operator/cli/logs/log-source.ts";
import { type LogOptions, MAX_FOLLOWED, MAX_HELD_LINES, runLogs } from "../../../../operator/cli/logs/run-logs.ts";
import { MAX_LINE_BYTES, splitLines } from "../../../../operator/cli/text-lines.ts";

const at = (second: number) => `2026-12-27T09:30:0${second}.000Z`;
const line = (second: number, level: string, rest: object) => JSON.stringify({ level, time: at(second), ...rest });

function source(name: string, lines: readonly (string | Error)[]): LogSource {
  async function* read() {
    for (const text of lines) {
      if (text instanceof Error) throw text;
      yield { text };
    }
  }
  return { name, role: name.split("-")[0] ?? "", hasMore: true, read };
}

async function print(sources: readonly LogSource[], given: Partial<LogOptions> = {}) {
  const [stdout, stderr] = [new PassThrough(), new PassThrough()];
  const texts = Promise.all([stdout, stderr].map(async (stream) => (await stream.toArray()).join("")));
  const options: LogOptions = {
    names: [],
    roles: [],
    since: undefined,
    level: "debug",
    follows: false,
    isJson: false,
    ...given,
  };
  const deps = { stdio: { stdout, stderr }, clock: new SystemClock(), signal: new AbortController().signal };
  const isComplete = await runLogs({ listLogs: async () => sources }, options, deps);
  stdout.end();
  stderr.end();
  const [out, err] = await texts;
  return { isComplete, out, err };
}

const SOURCES = [
  source("node-0", [
    line(1, "info", { msg: "started", port: 6379 }),
    line(4, "warn", { msg: "odd", text: "a \x1b[2J" }),
    "Segmentation fault\x07",
  ]),
  source("etcd-10", [JSON.stringify({ level: "fatal", ts: at(3), msg: "no space" })]),
];

test("log lines are merged by time, and terminal control characters are escaped", async () => {
  expect((await print(SOURCES)).out).toBe(
    [
      `${at(1)} node-0  INFO  started  port=6379`,
      `${at(3)} etcd-10 ERROR no space`,
      `${at(4)} node-0  WARN  odd  text="a \\u001b[2J"`,
      `${at(4)} node-0        Segmentation fault\\x07\n`,
    ].join("\n"),
  );
});

test.each<[Partial<LogOptions>, string[]]>([
  [{ level: "error" }, ["no space", "Segmentation fault\x07"]],
  [{ roles: ["etcd"] }, ["no space"]],
  [{ names: ["node-0"], since: { timeMs: Date.parse(at(2)) } }, ["odd", "Segmentation fault\x07"]],
])("`pika logs` filters lines by level, role, name and time: %j", async (options, messages) => {
  const { out = "" } = await print(SOURCES, { ...options, isJson: true });
  expect(
    out
      .trim()
      .split("\n")
      .map((text) => JSON.parse(text).msg),
  ).toEqual(messages);
});

test("a broken log stream does not hide the other logs, but a missing permission fails the command", async () => {
  const result = await print([...SOURCES, source("node-1", [new Error("gone")])]);
  expect(result).toEqual({
    isComplete: false,
    out: expect.stringContaining("no space"),
    err: "warning: node-1: gone\n",
  });
  await expect(print([source("node-1", [new OperatingError("Forbidden", "missing right")])])).rejects.toThrow(
    "missing right",
  );
  await expect(print(SOURCES, { names: ["node-7"] })).rejects.toThrow("no log of node-7: there are node-0, etcd-10");
});

test("`pika logs` limits the lines that it buffers, the number of logs that it follows, and the length of a line", async () => {
  const empty = Array.from({ length: MAX_HELD_LINES / 100 - 1 }, (_, index) => source(`node-${index}`, []));
  const { out, err } = await print([
    ...empty,
    source(
      "etcd-0",
      Array.from({ length: 250 }, (_, index) => `line ${index}`),
    ),
  ]);
  expect([out?.match(/line \d+/g)?.[0], err]).toEqual([
    "line 150",
    expect.stringContaining("150 older lines are left out"),
  ]);
  await expect(print(empty, { follows: true })).rejects.toThrow(`at most ${MAX_FOLLOWED} logs`);
  const chunks = ["a\r", "\nb", "c".repeat(2 * MAX_LINE_BYTES), "\nd"].map((text) => Buffer.from(text));
  expect((await Array.fromAsync(splitLines(Readable.from(chunks)))).map(({ length }) => length)).toEqual([
    1,
    MAX_LINE_BYTES,
    1,
  ]);
});

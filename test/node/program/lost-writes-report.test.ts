import { expect, test } from "vitest";
import { Argv } from "../../../node/base/argv.ts";
import {
  commandSizeBytes,
  ENTRY_HEADER_BYTES,
  EntryHeader,
  KIND_NOOP,
  viewOf,
  writeCommand,
  writeHeader,
} from "../../../node/binlog/entry.ts";
import { reportLostWrites } from "../../../node/program/lost-writes-report.ts";
import { writeLostWrites } from "../../../node/shard/replica/lost-writes.ts";
import { MemoryFileSystem } from "../../support/storage/memory-file-system.ts";

const NOW_MS = Date.UTC(2026, 0, 2, 3, 4, 5, 678);

function entry(index: number, ...commands: (string | Buffer)[][]): Buffer {
  const lists = commands.map((args) => Argv.of(...args));
  const sizeBytes = lists.reduce((sum, argv) => sum + commandSizeBytes(argv), ENTRY_HEADER_BYTES);
  const buf = Buffer.alloc(sizeBytes);
  const view = viewOf(buf);
  const header = Object.assign(new EntryHeader(), { slot: 5, table: 1, term: 7, index, nowMs: NOW_MS, level: 1 });
  header.count = lists.length;
  if (lists.length === 0) header.kind = KIND_NOOP;
  let at = writeHeader(view, 0, header);
  for (const argv of lists) at = writeCommand({ buf, view }, at, argv);
  return buf;
}

async function write(...bodies: Buffer[]): Promise<{ files: MemoryFileSystem; path: string }> {
  const files = new MemoryFileSystem();
  return { files, path: await writeLostWrites(files, "/lost", { table: 1, slot: 5, term: 7, firstIndex: 3, bodies }) };
}

/** Runs the report. Returns the lines that it printed, and the error that it threw, if any. */
function report(files: MemoryFileSystem, paths: readonly string[], isJson = false) {
  const lines: string[] = [];
  let error: unknown;
  try {
    reportLostWrites(paths, { isJson, files, line: (text) => lines.push(text) });
  } catch (thrown) {
    error = thrown;
  }
  return { lines, error };
}

test("the report prints a SELECT whenever the database changes between commands", async () => {
  const body = entry(3, ["DEL", "a"], ["DEL", "b"]);
  // The database number is stored in the top bits of the first command's argument count.
  body[ENTRY_HEADER_BYTES] = 15 << 3;
  const { files, path } = await write(body);
  expect(report(files, [path]).lines[0]).toMatch(/Z "SELECT" "15" ; "DEL" "a" ; "SELECT" "0" ; "DEL" "b"$/);
});

test("each entry is printed as one line with its log position, time and quoted, shortened commands", async () => {
  const { files, path } = await write(
    entry(3, ["SET", 'k"\n', Buffer.from([0, 0xff, 0x41])]),
    entry(4, ["DEL", "a"], ["SET", "b", "x".repeat(1000)]),
    entry(5),
  );
  const where = (index: number) => `table 1 slot 5 term 7 index ${index} 2026-01-02T03:04:05.678Z`;
  expect(report(files, [path])).toEqual({
    error: undefined,
    lines: [
      `${where(3)} "SET" "k\\"\\n" "\\x00\\xffA"`,
      `${where(4)} "DEL" "a" ; "SET" "b" "${"x".repeat(128)}"…(1000 bytes)`,
      `${where(5)} noop`,
    ],
  });
});

test("JSON output has complete arguments, in base64 if they are not UTF-8", async () => {
  const { files, path } = await write(
    entry(3, ["SET", "ключ", Buffer.from([0xff, 0xfe])], ["SET", "b", "x".repeat(1000)]),
  );
  const { lines, error } = report(files, [path], true);
  expect(error).toBeUndefined();
  expect(lines.map((line) => JSON.parse(line))).toEqual([
    {
      table: 1,
      slot: 5,
      term: 7,
      index: 3,
      time: "2026-01-02T03:04:05.678Z",
      kind: "commands",
      commands: [
        ["SET", "ключ", { base64: "//4=" }],
        ["SET", "b", "x".repeat(1000)],
      ],
    },
  ]);
});

test("for a truncated file, the report prints the complete entries and then names the incomplete bytes", async () => {
  const bodies = [entry(3, ["SET", "a", "1"]), entry(4, ["SET", "b", "2"])];
  const firstBytes = 8 + (bodies[0]?.length ?? 0);
  const wholeBytes = firstBytes + 8 + (bodies[1]?.length ?? 0);
  for (let sizeBytes = firstBytes + 1; sizeBytes < wholeBytes; sizeBytes++) {
    const { files, path } = await write(...bodies);
    files.open(path, "write").truncate(sizeBytes);
    const { lines, error } = report(files, [path]);
    expect(lines).toHaveLength(1);
    expect(String(error)).toContain(`${path}: its last ${sizeBytes - firstBytes} bytes, from offset ${firstBytes} on`);
  }
});

test("a corrupt file is reported with the offset, and the remaining files are still read", async () => {
  const body = entry(3, ["SET", "a", "1"]);
  const fileBytes = 8 + body.length;
  for (let offset = 4; offset < fileBytes; offset++) {
    const { files, path } = await write(body);
    const whole = await writeLostWrites(files, "/lost", { table: 1, slot: 5, term: 7, firstIndex: 9, bodies: [body] });
    const file = files.open(path, "write");
    const byte = Buffer.alloc(1);
    file.read(byte, offset);
    file.write(Buffer.from([(byte[0] ?? 0) ^ 1]), { start: 0, end: 1 }, offset);
    const { lines, error } = report(files, [path, whole]);
    expect(lines).toHaveLength(1);
    expect(String(error)).toMatch(/1-5-7-3\.log: damaged, .* the record at offset 0 /);
  }
});

test("a missing file or a file in another format is reported as an error", async () => {
  const files = new MemoryFileSystem();
  const text = Buffer.from('{"a file": "of another kind", "that": "is long enough"}');
  files.open("/other", "create").write(text, { start: 0, end: text.length }, 0);
  expect(String(report(files, ["/other", "/none"]).error)).toMatch(/\/other: damaged, or no file[^\n]*\n.*\/none/);
  const { files: others, path } = await write(Buffer.from("framed, and no entry"));
  expect(String(report(others, [path]).error)).toMatch(/holds no entry/);
});

test("lines from a saved copy of a slot's keys are marked with `key`", async () => {
  const files = new MemoryFileSystem();
  const bodies = [entry(3, ["SET", "k", "v"])];
  const path = await writeLostWrites(files, "/lost", {
    table: 1,
    slot: 5,
    term: 7,
    firstIndex: 3,
    keysPart: 1,
    bodies,
  });
  expect(report(files, [path]).lines).toEqual([expect.stringMatching(/Z key "SET" "k" "v"$/)]);
});

test("given a directory, the report prints its lost-writes files in log order", async () => {
  const files = new MemoryFileSystem();
  const tails = [
    [10, "third"],
    [9, "first"],
    [9, "second"],
  ] as const;
  for (const [firstIndex, key] of tails) {
    await writeLostWrites(files, "/lost", {
      table: 1,
      slot: 5,
      term: 7,
      firstIndex,
      bodies: [entry(firstIndex, ["DEL", key])],
    });
  }
  files.open("/lost/notes.txt", "create");
  const { lines, error } = report(files, ["/lost"]);
  expect(error).toBeUndefined();
  expect(lines.map((line) => line.split(" ").at(-1))).toEqual(['"first"', '"second"', '"third"']);
});

test.each([
  ["/data", "/data: holds no file of lost writes; a node keeps them in <data directory>/lost-writes"],
  ["/data/lost-writes", "/data/lost-writes: does not exist; a node creates <data directory>/lost-writes when"],
  ["/data/README", "/data/README: it is no file of lost writes, or its last 16 bytes"],
])("a path without lost writes gets an explanatory error: %s", (path, text) => {
  const files = new MemoryFileSystem();
  files.makeDirectory("/data");
  files.open("/data/README", "create").write(Buffer.from("# Some headline\n"), { start: 0, end: 16 }, 0);
  expect(String(report(files, [path]).error)).toContain(text);
});

test("--allow-none accepts a missing or empty directory, but no damaged file", () => {
  const files = new MemoryFileSystem();
  files.makeDirectory("/data");
  files.open("/data/README", "create").write(Buffer.from("text"), { start: 0, end: 4 }, 0);
  const options = { isJson: false, allowsNone: true, files, line: () => expect.unreachable() };
  reportLostWrites(["/data", "/data/lost-writes"], options);
  expect(() => reportLostWrites(["/data/README"], options)).toThrow("no file of lost writes");
});

/** The JSON lines of `pika changes`. */

import { expect, test } from "vitest";
import type { ChangeEvent } from "../../../../backup/changes/core/change-events.ts";
import { formatEvent } from "../../../../backup/changes/core/change-lines.ts";

const PLACE = { slot: 3, term: 1, index: 812 };
const TIME = "1970-01-01T00:00:01.250Z";

function parse(event: ChangeEvent) {
  const line = [...formatEvent(event)].join("");
  expect(line.indexOf("\n")).toBe(line.length - 1);
  return JSON.parse(line);
}

test("a change line prints a UTF-8 key as text and any other key as base64, even a key of 1 MB", () => {
  const texts = ["", "cé", 'a\n"\\', "\x1b\x7f\u009b\u2028", "\ufffd", "\ufeffa"];
  const binaries = [Buffer.from([0xff, 0]), Buffer.from([0xed, 0xa0, 0x80]), Buffer.alloc(1_000_001, 0xfe)];
  const keys = [...texts.map((text) => Buffer.from(text)), ...binaries];
  const event = { ...PLACE, timeMs: 1250, command: "del", isVoided: false, database: 2, keys, arguments: undefined };
  expect(parse({ type: "change", ...event })).toEqual({
    type: "change",
    time: TIME,
    ...PLACE,
    command: "DEL",
    database: 2,
    keys: [...texts, ...binaries.map((bytes) => ({ base64: bytes.toString("base64") }))],
  });
});

test("the line for a lost SWAPDB has voided: true, and the line for a gap has its time span and slots", () => {
  const swap = { type: "swap", ...PLACE, databases: [0, 1] } as const;
  const line = parse({ ...swap, timeMs: 1250, command: "swapdb", isVoided: true });
  expect(line).toEqual({ ...swap, time: TIME, command: "SWAPDB", voided: true });
  const gap = parse({ type: "gap", fromMs: 1250, untilMs: 2250, slots: [3] });
  expect(gap).toEqual({ type: "gap", from: TIME, until: "1970-01-01T00:00:02.250Z", slots: [3] });
});

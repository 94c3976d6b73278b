import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { REPLAY_RULES } from "../../../node/meta/replay-rules.ts";

test("the page of the binlog's format lists every replay rule with its level", () => {
  const page = readFileSync(new URL("../../../docs/formats/binlog.md", import.meta.url), "utf8");
  const rows = [...page.matchAll(/^\| `(\w+)` \| (\d+) \|/gm)].map(([, name, level]) => [name, Number(level)]);
  expect(rows).toEqual(Object.entries(REPLAY_RULES));
});

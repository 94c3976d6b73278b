import { describe, expect, test } from "vitest";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import { Output } from "../../../operator/cli/output.ts";

function setUp(isTty: boolean) {
  const written: string[] = [];
  const output = new Output({ isTty, columns: 12, write: (text) => written.push(text) });
  return { output, text: () => written.join("") };
}

describe("Output", () => {
  test("on a terminal, the status line is redrawn in place and other output is printed above it", () => {
    const { output, text } = setUp(true);
    output.status("starting a long way");
    output.line("note");
    output.status("");
    expect(text()).toBe("starting a \r\x1b[Knote\nstarting a \r\x1b[K");
  });

  test("without a terminal, each change of the status is printed as one line", () => {
    const { output, text } = setUp(false);
    output.status("a");
    output.status("a");
    output.status("b");
    output.status("");
    expect(text()).toBe("a\nb\n");
  });

  test("control characters are escaped, and printed JSON still parses to the same value", () => {
    const { output, text } = setUp(false);
    const hostile = "\x1b[2J\r\x07\x7f\x9b\u202e";
    output.line(JSON.stringify({ hostile }, null, 2));
    expect(JSON.parse(text())).toEqual({ hostile });
    output.line(hostile);
    output.status(hostile);
    expect(text()).toMatch(/^[ -~\n]+$/);
  });

  test("tables align their columns", () => {
    const { output, text } = setUp(false);
    output.table(["NAME", "N"], [["demo-nodes-0", "3"]]);
    expect(text()).toBe("NAME          N\ndemo-nodes-0  3\n");
  });
});

test.each([
  [0, "0 B"],
  [999, "999 B"],
  [1000, "1 KiB"],
  [12_345_678, "11.8 MiB"],
  [99.96 * 2 ** 20, "100 MiB"],
  [999.6 * 2 ** 20, "1 GiB"],
  [20 * 2 ** 30, "20 GiB"],
])("formatBytes(%d) is %s", (bytes, text) => expect(formatBytes(bytes)).toBe(text));

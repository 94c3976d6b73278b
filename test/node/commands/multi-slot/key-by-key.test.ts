import { expect, it } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { splitKeyByKey } from "../../../../node/commands/multi-slot/key-by-key.ts";
import { commandNamed } from "../../../../node/commands/registry.ts";

function split(line: string) {
  const argv = Argv.of(...line.split(" "));
  argv.database = 3;
  return splitKeyByKey(commandNamed(argv.text(0)), argv);
}

const lineOf = (argv: Argv | undefined) =>
  argv && `${argv.database}: ${Array.from({ length: argv.count }, (_, i) => argv.text(i)).join(" ")}`;

it("the command that undoes a BZMPOP is built from its RESP3 reply, and uses the same database", () => {
  const reply = Buffer.from("*2\r\n$1\r\nb\r\n*2\r\n*2\r\n$2\r\n\r\n\r\n,inf\r\n*2\r\n$0\r\n\r\n,1.5\r\n");
  expect(lineOf(split("bzmpop 0 2 a b max count 2").putBack?.(reply))).toBe("3: ZADD b NX 1.5  inf \r\n");
});

it("a woken multi-slot XREAD reads at most 1,000 entries after the id that `$` resolved to", () => {
  const read = split("xread block 0 streams a b 7 $");
  const key = { position: 5, start: "9-1" };
  expect(lineOf(read.ask(key, "WAIT"))).toBe("3: READY WAIT STREAM b 9-1");
  expect(lineOf(read.take(key, true))).toBe("3: xread resumed COUNT 1000 STREAMS b 9-1");
});

import { expect, it } from "vitest";
import { readyCommand } from "../../../../node/commands/blocking/ready.ts";
import { dataCommands } from "../../../../node/commands/registry.ts";
import { CommandRunner } from "../../../support/commands/run-command.ts";

it("the internal command READY counts the elements that a blocked pop or stream read would get", () => {
  const runner = new CommandRunner([...dataCommands, readyCommand]);
  const call = (line: string) => runner.callRaw(...(line.split(" ") as [string]));
  for (const line of ["rpush l a b", "xadd s 1 f v", "xadd s 2 f v", "xgroup create s g 1"]) {
    call(line.replace("xgroup", "xgroup|create"));
  }
  expect(call("ready now list l")).toBe("+2\r\n");
  expect(call("ready now zset l")).toMatch(/^-WRONGTYPE/);
  expect(call("ready now stream s $")).toBe("+0 2-0\r\n");
  expect(call("ready wait stream s 0")).toBe("+2 0-0\r\n");
  expect(call("ready wait stream s > g")).toMatch(/^\+1 /);
  expect(call("ready wait stream l > g")).toMatch(/^-UNBLOCKED/);
  expect(call("ready wait stream s")).toBe("-ERR syntax error\r\n");
});

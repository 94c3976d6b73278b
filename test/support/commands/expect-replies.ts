/** Checks the exact replies of data commands. */

import { expect } from "vitest";
import type { DataCommand } from "../../../node/commands/table/command.ts";
import { CommandRunner } from "./run-command.ts";

/** Returns a function that runs its lines on an empty database with these commands, and checks each exact reply. */
export function replyCheckerOf(commands: readonly DataCommand[]) {
  return (protocol: 2 | 3, lines: readonly [command: string, reply: string][]): void => {
    const runner = new CommandRunner(commands);
    runner.protocol = protocol;
    for (const [line, reply] of lines) {
      const [name = "", ...args] = line.split(" ");
      expect(`${line} → ${runner.callRaw(name, ...args)}`).toBe(`${line} → ${reply}`);
    }
  };
}

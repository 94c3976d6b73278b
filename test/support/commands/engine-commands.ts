/** Runs data commands on the real engine. Like `CommandRunner`, but asynchronous, because a call may wait for a cache miss. */

import { Argv } from "../../../node/base/argv.ts";
import { assert, present } from "../../../node/base/assert.ts";
import type { DataCommand } from "../../../node/commands/table/command.ts";
import { ReplyWriter } from "../../../node/resp/reply.ts";
import { type Decoded, decodeReplies } from "../clients/reply-decoder.ts";
import { testMemory } from "../limits/test-memory.ts";
import type { EngineHarness } from "../storage/engine-harness.ts";

export class EngineCommands {
  harness: EngineHarness;
  database = 0;
  readonly #commands: ReadonlyMap<string, DataCommand>;
  readonly #reply = new ReplyWriter(testMemory);

  constructor(harness: EngineHarness, commands: readonly DataCommand[]) {
    this.harness = harness;
    this.#commands = new Map(commands.map((command) => [command.name, command]));
  }

  /** Runs a command with latin1 arguments, and returns its decoded reply. */
  async call(name: string, ...args: readonly (string | number)[]): Promise<Decoded> {
    const command = present(this.#commands.get(name.toLowerCase()), `command ${name}`);
    const argv = Argv.of(...[name, ...args].map((part) => Buffer.from(String(part), "latin1")));
    const reply = this.#reply;
    await this.harness.run((tx) => {
      reply.rewind(0);
      tx.database = this.database;
      command.execute({ argv, reply, tx });
    });
    const replies = decodeReplies(Buffer.from(reply.buf.subarray(0, reply.length)));
    assert(replies.length === 1, `${name} gives one reply`);
    return replies[0] as Decoded;
  }
}

import { expect, test } from "vitest";
import { Argv } from "../../../../../node/base/argv.ts";
import { present } from "../../../../../node/base/assert.ts";
import { habitCommands } from "../../../../../node/clients/commands/server/habits.ts";
import { ReplyWriter } from "../../../../../node/resp/reply.ts";
import { decodeReplies } from "../../../../support/clients/reply-decoder.ts";
import { testMemory } from "../../../../support/limits/test-memory.ts";

test("ROLE reports the same followers and offsets as INFO replication", () => {
  const lines = {
    connected_slaves: 2,
    slave0: "ip=10.0.0.2,port=9221,state=online,offset=41,lag=0,lag_entries=1",
    slave1: "ip=node-1.demo,port=9222,state=wait_bgsave,offset=0,lag=0,lag_entries=42",
    master_repl_offset: 42,
  };
  const reply = new ReplyWriter(testMemory);
  const role = present(
    habitCommands.find(({ name }) => name === "role"),
    "ROLE",
  );
  role.execute({ node: { infoLines: () => lines } } as never, Argv.of("ROLE"), reply);
  expect(decodeReplies(reply.buf.subarray(0, reply.length))).toEqual([
    [
      "master",
      42,
      [
        ["10.0.0.2", "9221", "41"],
        ["node-1.demo", "9222", "0"],
      ],
    ],
  ]);
});

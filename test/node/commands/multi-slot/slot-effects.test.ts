import { expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { findEffects } from "../../../../node/commands/multi-slot/slot-effects.ts";
import { commandNamed } from "../../../../node/commands/registry.ts";
import type { Transaction } from "../../../../node/engine/transaction.ts";
import { TrialTransaction } from "../../../../node/engine/transactions/trial-transaction.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { MapTransaction } from "../../../support/storage/map-transaction.ts";

function run(tx: Transaction, line: string) {
  const [argv, reply] = [Argv.of(...line.split(" ")), new ReplyWriter(testMemory)];
  const command = commandNamed(argv.text(0).toLowerCase());
  command.execute({ argv, reply, tx });
  return { command, argv, reply, mark: 0 };
}

const MANY = Array.from({ length: 2000 }, (_, i) => i).join(" ");

test.each([
  ["RPUSH", "LMOVE a b LEFT RIGHT", ["LPOP a", "RPUSH b 0"]],
  ["RPUSH", "BLPOP none b a 0", ["BLPOP b 0"]],
  ["RPUSH", "LMPOP 2 none b LEFT COUNT 3", ["LMPOP 1 b LEFT COUNT 3"]],
  ["SADD", "SMOVE a b 7", ["SREM a 7", "SADD b 7"]],
  ["SADD", "DEL a none b", ["DEL a", "DEL b"]],
  ["SADD", "RENAME a b", ["RESTORE b 0 … REPLACE ABSTTL", "DEL a"]],
])(
  "a cross-slot command is turned into per-slot writes without changing data: after a large %s, %s becomes %j",
  (fill, line, expected) => {
    const slots = [new MapTransaction(), new MapTransaction()] as const;
    for (const [i, slot] of slots.entries()) {
      slot.begin();
      run(slot, `${fill} ${"ab"[i]} ${MANY}`);
      slot.commit();
      slot.begin();
    }
    const below = {
      slotOf: (buf: Buffer, start: number) => Number(buf[start] !== 0x61),
      transactionOf: (slot: number) => slots[slot as 0 | 1],
    };
    const tx = new TrialTransaction(below, slots[0]);
    const shown = (argv: Argv) =>
      Array.from({ length: argv.count }, (_, i) => (argv.lengthOf(i) > 99 ? "…" : argv.text(i)));
    expect(findEffects({ ...run(tx, line), tx }).commands.map((argv) => shown(argv).join(" "))).toEqual(expected);
    expect(slots.map((slot) => slot.hasChanges())).toEqual([false, false]);
  },
);

/**
 * Tests that each command accesses only the keys that its key specs declare, and writes only where they allow it.
 * ACL rules depend on that.
 */

import assert from "node:assert";
import { expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { KeyJournal } from "../../../../node/commands/events/key-journal.ts";
import { CommandRegistry, dataCommands } from "../../../../node/commands/registry.ts";
import type { DataCommand } from "../../../../node/commands/table/command.ts";
import { READ, READ_IN_GROUP } from "../../../../node/commands/table/key-access.ts";
import { findKeyPrefixes } from "../../../../node/commands/table/key-slots.ts";
import { keyUses, oneKey } from "../../../../node/commands/table/keys.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { budget } from "../../../support/random-budget.ts";
import { bitmapFamily } from "../../../support/random-commands/bitmaps.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";
import { geoFamily } from "../../../support/random-commands/geo.ts";
import { hashFamily } from "../../../support/random-commands/hashes.ts";
import { hyperLogLogFamily } from "../../../support/random-commands/hyperloglogs.ts";
import { keyFamily } from "../../../support/random-commands/keys.ts";
import { lcsFamily } from "../../../support/random-commands/lcs.ts";
import { listFamily } from "../../../support/random-commands/lists.ts";
import { moduleTypeFamily } from "../../../support/random-commands/module-types.ts";
import { setFamily } from "../../../support/random-commands/sets.ts";
import { sortFamily } from "../../../support/random-commands/sort.ts";
import { sortedSetFamily } from "../../../support/random-commands/sorted-sets.ts";
import { streamFamily } from "../../../support/random-commands/streams.ts";
import { stringFamily } from "../../../support/random-commands/strings.ts";
import { MapTransaction } from "../../../support/storage/map-transaction.ts";

const FAMILIES = {
  bitmapFamily,
  geoFamily,
  hashFamily,
  hyperLogLogFamily,
  keyFamily,
  lcsFamily,
  listFamily,
  moduleTypeFamily,
  setFamily,
  sortFamily,
  sortedSetFamily,
  streamFamily,
  stringFamily,
};

const registry = new CommandRegistry<never>(dataCommands);

/** Runs the command, and checks each key that it accessed against its key specs. Returns the number of those keys. */
function runChecked(tx: MapTransaction, command: DataCommand, argv: Argv): number {
  const stories = tx.runToEnd(() => {
    const journal = new KeyJournal(tx);
    command.execute({ argv, reply: new ReplyWriter(testMemory), tx: journal });
    return journal.close();
  });
  const uses = keyUses(command, argv) ?? [];
  const prefixes = findKeyPrefixes(command.keys, argv).map((prefix) => prefix.toString("latin1"));
  const line = Array.from({ length: argv.count }, (_, i) => argv.text(i)).join(" ");
  for (const { key, isWritten } of stories) {
    const accesses = uses.filter(({ position }) => argv.text(position) === key).map(({ access }) => access);
    assert(accesses.length > 0 || prefixes.some((prefix) => key.startsWith(prefix)), `${line} touches ${key}`);
    const mayWrite = accesses.some((access) => access.needsWrite || access === READ_IN_GROUP);
    assert(mayWrite || !isWritten, `${line} writes ${key}`);
  }
  return stories.length;
}

test.each(Object.entries(FAMILIES))(
  "commands access only the keys that their key specs declare: %s",
  (_name, family) => {
    const random = new RandomSource(1, "8");
    const tx = new MapTransaction();
    tx.nowMs = 1_700_000_000_000;
    let checkedCount = 0;
    for (let i = 0; i < budget(1000); i++) {
      const words = [...family.generate(random)];
      // Sometimes misplace a word, because the command might treat it as a key while its key spec treats it as an option.
      if (words.length > 2 && random.chance(0.2)) words[random.integer(1, words.length - 1)] = random.pick(words);
      const argv = Argv.of(...words.map((word) => Buffer.from(word, "latin1")));
      const command = registry.resolve(argv);
      if (typeof command === "string" || command.scope !== "data" || command.keys.kind === "none") continue;
      checkedCount += runChecked(tx, command, argv);
    }
    expect(checkedCount).toBeGreaterThan(200);
  },
);

test.each([
  ["mset a 1 b 2", "touches b"],
  ["set a 1", "writes a"],
])("the key access check detects an incomplete key spec for %s", (line, fault) => {
  const argv = Argv.of(...line.split(" "));
  const command = registry.resolve(argv) as DataCommand;
  const keys = fault === "writes a" ? oneKey(READ) : { ...command.keys, last: 1 };
  expect(() => runChecked(new MapTransaction(), { ...command, keys }, argv)).toThrow(fault);
});

import assert from "node:assert/strict";
import { test } from "vitest";
import { Prng } from "../../../../node/base/prng.ts";
import { InlineHash } from "../../../../node/datatypes/collections/hash-inline.ts";
import { RecordBuffers } from "../../../../node/engine/transactions/record-buffers.ts";
import { seeds } from "../../../support/random-budget.ts";

interface Modelled {
  readonly hash: InlineHash;
  readonly model: Map<string, string>;
}

function change({ hash, model }: Modelled, random: Prng): void {
  const number = random.nextBelow(80);
  const name = number === 0 ? "" : `user:${number}:`.padEnd(number % 5 === 0 ? 128 : 12, "x");
  const field = Buffer.from(name);
  const value = Buffer.alloc(random.nextBelow(140), `${random.nextUint32()}`);
  assert.equal(hash.find(field, 0, field.length), model.has(name));
  if (model.has(name) && random.nextBelow(3) === 0) {
    hash.remove();
    model.delete(name);
    return;
  }
  if (model.has(name)) assert(hash.replaceValue(value, 0, value.length));
  else assert(hash.append(field, 0, field.length, value, 0, value.length));
  model.set(name, `${value}`);
}

test.each(seeds({ first: 1, count: 3 }))(
  "two inline hashes that alternately use the shared entry table keep their own entries (seed %i)",
  (seed) => {
    const random = new Prng(seed);
    const buffers = new RecordBuffers();
    const both = [0, 1].map((): Modelled => ({ hash: new InlineHash(), model: new Map() }));
    for (let turn = 0; turn < 100; turn++) {
      const { hash, model } = both[random.nextBelow(2)] as Modelled;
      hash.level = 6;
      // The test never returns these buffers to the pool, so later copies of the hash are placed in scratch blocks.
      hash.lender = { borrowBuffer: (sizeBytes) => buffers.take(sizeBytes) };
      for (let left = random.nextBelow(30); left >= 0; left--) change({ hash, model }, random);
      assert.equal(hash.count, model.size);
      for (const [index, [name, value]] of [...model].entries()) {
        hash.at(index);
        assert.equal(hash.buf.toString("latin1", hash.nameStart, hash.nameEnd), name);
        assert.equal(hash.buf.toString("latin1", hash.valueStart, hash.entryEnd), value);
      }
      if (random.nextBelow(2) === 0) hash.attach(hash.buf, hash.finish(), hash.end);
    }
  },
);

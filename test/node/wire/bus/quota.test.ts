import * as fc from "fast-check";
import { tableId } from "../../../../node/meta/ids.ts";
import { quotaCodec } from "../../../../node/wire/bus/quota.ts";
import { anyU16, anyU32, anyU64, describeCodec } from "../../../support/replication/codec-suite.ts";

const NOTHING = { coldness: 0, evictedKeys: 0, readKeys: [], opCount: 0, waiting: 0, debtMs: 0 };

describeCodec({
  name: "quota reports",
  codec: quotaCodec,
  golden: {
    message: [
      {
        table: tableId(1),
        flags: { wantsSizes: false, canEvict: false },
        sizes: [{ slot: 3, usedBytes: 5, isVerified: true }],
        ...NOTHING,
      },
    ],
    hex: "00000001 00 01 0003 0000000000000005 01 0000 0000000000000000 00 00000000 00000000 00000000",
  },
  arbitrary: fc.array(
    fc.record({
      table: fc.integer({ min: 1, max: 2 ** 31 - 1 }).map(tableId),
      flags: fc.record({ wantsSizes: fc.boolean(), canEvict: fc.boolean() }),
      sizes: fc.array(fc.record({ slot: anyU16, usedBytes: anyU64, isVerified: fc.boolean() }), { maxLength: 3 }),
      coldness: anyU16,
      evictedKeys: anyU64,
      readKeys: fc.array(anyU32, { maxLength: 3 }),
      opCount: anyU32,
      waiting: anyU32,
      debtMs: anyU32,
    }),
    { maxLength: 2 },
  ),
});

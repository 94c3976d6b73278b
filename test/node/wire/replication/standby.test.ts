import * as fc from "fast-check";
import { type TableId, tableId } from "../../../../node/meta/ids.ts";
import {
  standbyApplyCodec,
  standbyClaimCodec,
  standbyConfirmCodec,
  standbyConfirmedCodec,
  standbyCopyAbortCodec,
  standbyCopyBeginCodec,
  standbyCopyChunkCodec,
  standbyCopyEndCodec,
  standbyRefusedCodec,
  standbyRetimeCodec,
  standbyRetimedCodec,
  standbySealCodec,
  standbySlotCodec,
  standbyStageCodec,
  standbyStatusCodec,
} from "../../../../node/wire/replication/standby.ts";
import { anyU16, anyU32, anyU64, describeCodec } from "../../../support/replication/codec-suite.ts";

const u64 = (value: number): string => value.toString(16).padStart(16, "0");
const SLOT = { table: tableId(1), slot: 3 };
const SLOT_HEX = "00000001 0003";
const CLAIM = { ...SLOT, claim: 2 };
const CLAIM_HEX = `${SLOT_HEX} ${u64(2)}`;
const POSITION = { term: 4, index: 9, crc: 0xdeadbeef };
const POSITION_HEX = `${u64(4)} ${u64(9)} deadbeef`;
const CUT = { number: 7, timeMs: 5, digest: Buffer.alloc(16, 0xab) };
const CUT_HEX = `${u64(7)} ${u64(5)} ${"ab".repeat(16)}`;

const anyBytes = (minLength: number) => fc.uint8Array({ minLength, maxLength: 16 }).map((bytes) => Buffer.from(bytes));
const maybe = <T>(value: fc.Arbitrary<T>) => fc.option(value, { nil: undefined });
const anySlot = { table: anyU32 as fc.Arbitrary<TableId>, slot: anyU16 };
const anyClaim = { ...anySlot, claim: anyU64 };
const anyPosition = fc.record({ term: anyU64, index: anyU64, crc: anyU32 });
const anyCut = fc.record({ number: anyU64, timeMs: anyU64, digest: anyBytes(16) });

describeCodec({
  name: "standby status ask",
  codec: standbySlotCodec,
  golden: { message: SLOT, hex: SLOT_HEX },
  arbitrary: fc.record(anySlot),
});

describeCodec({
  name: "standby claim",
  codec: standbyClaimCodec,
  golden: { message: CLAIM, hex: CLAIM_HEX },
  arbitrary: fc.record(anyClaim),
});

describeCodec({
  name: "standby stage",
  codec: standbyStageCodec,
  golden: {
    message: { ...CLAIM, after: POSITION, number: 1, end: { cut: CUT, last: POSITION }, bytes: Buffer.from([0xcd]) },
    hex: `${CLAIM_HEX} ${POSITION_HEX} 00000001 01 ${CUT_HEX} ${POSITION_HEX} 01cd`,
  },
  arbitrary: fc.record({
    ...anyClaim,
    after: anyPosition,
    number: anyU32,
    end: maybe(fc.record({ cut: anyCut, last: anyPosition })),
    bytes: anyBytes(0),
  }),
});

describeCodec({
  name: "standby apply",
  codec: standbyApplyCodec,
  golden: { message: { ...CLAIM, cutNumber: 9 }, hex: `${CLAIM_HEX} ${u64(9)}` },
  arbitrary: fc.record({ ...anyClaim, cutNumber: anyU64 }),
});

describeCodec({
  name: "standby seal",
  codec: standbySealCodec,
  golden: { message: { ...CLAIM, cut: CUT }, hex: `${CLAIM_HEX} ${CUT_HEX}` },
  arbitrary: fc.record({ ...anyClaim, cut: anyCut }),
});

describeCodec({
  name: "standby retime",
  codec: standbyRetimeCodec,
  golden: { message: { table: CLAIM.table, slot: 3, mode: "drop" }, hex: "00000001 0003 02" },
  arbitrary: fc.record({ table: anyClaim.table, slot: anyU16, mode: fc.constantFrom("keep", "shift", "drop") }),
});

describeCodec({
  name: "standby retimed",
  codec: standbyRetimedCodec,
  golden: { message: { wasDone: true, keyCount: 2, fieldCount: 3 }, hex: `01 ${u64(2)} ${u64(3)}` },
  arbitrary: fc.record({ wasDone: fc.boolean(), keyCount: anyU64, fieldCount: anyU64 }),
});

describeCodec({
  name: "standby confirm",
  codec: standbyConfirmCodec,
  golden: { message: { ...SLOT, timeoutMs: 16 }, hex: `${SLOT_HEX} 00000010` },
  arbitrary: fc.record({ ...anySlot, timeoutMs: anyU32 }),
});

describeCodec({
  name: "standby copy begin",
  codec: standbyCopyBeginCodec,
  golden: {
    message: { ...CLAIM, state: { position: POSITION, nowMs: 5, keyCount: 6, expiringCount: 7, sizeBytes: 8 } },
    hex: `${CLAIM_HEX} ${u64(0)} ${POSITION_HEX} ${[5, 6, 7, 8].map(u64).join(" ")} 03`,
  },
  arbitrary: fc.record({
    ...anyClaim,
    state: fc.record({
      position: anyPosition,
      nowMs: anyU64,
      keyCount: anyU64,
      expiringCount: anyU64,
      sizeBytes: anyU64,
    }),
  }),
});

describeCodec({
  name: "standby copy chunk",
  codec: standbyCopyChunkCodec,
  normalize: (chunk) => ({ ...chunk, entries: Array.from(chunk.entries, ({ key, value }) => ({ key, value })) }),
  golden: {
    message: { copy: 5, number: 1, entries: [{ key: Buffer.from([1]), value: Buffer.from([0xff]) }] },
    hex: "00000005 00000001 01 0101 01ff",
  },
  arbitrary: fc.record({
    copy: anyU32,
    number: anyU32,
    entries: fc.array(fc.record({ key: anyBytes(0), value: anyBytes(0) }), { maxLength: 4 }),
  }),
});

describeCodec({
  name: "standby copy end",
  codec: standbyCopyEndCodec,
  golden: { message: { copy: 5, chunkCount: 2, cut: CUT }, hex: `00000005 00000002 ${CUT_HEX}` },
  arbitrary: fc.record({ copy: anyU32, chunkCount: anyU32, cut: anyCut }),
});

describeCodec({
  name: "standby copy abort",
  codec: standbyCopyAbortCodec,
  golden: { message: { copy: 5 }, hex: "00000005" },
  arbitrary: fc.record({ copy: anyU32 }),
});

describeCodec({
  name: "standby status",
  codec: standbyStatusCodec,
  golden: {
    message: {
      claim: 2,
      applied: POSITION,
      cut: undefined,
      staged: { cut: CUT, last: POSITION, kind: "copy" },
      sealed: undefined,
    },
    hex: `${u64(2)} 01 ${POSITION_HEX} 00 01 ${CUT_HEX} ${POSITION_HEX} 01 00`,
  },
  arbitrary: fc.record({
    claim: anyU64,
    applied: maybe(anyPosition),
    cut: maybe(anyCut),
    staged: maybe(fc.record({ cut: anyCut, last: anyPosition, kind: fc.constantFrom("entries", "copy") })),
    sealed: maybe(anyCut),
  }),
});

describeCodec({
  name: "standby confirmed",
  codec: standbyConfirmedCodec,
  golden: { message: { behindCount: 2 }, hex: "0002" },
  arbitrary: fc.record({ behindCount: anyU16 }),
});

describeCodec({
  name: "standby refused",
  codec: standbyRefusedCodec,
  golden: { message: { code: "A", text: "bc" }, hex: "0141 026263" },
  arbitrary: fc.record({ code: fc.string(), text: fc.string() }),
});

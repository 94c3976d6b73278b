import * as fc from "fast-check";
import { type TableId, tableId } from "../../../../node/meta/ids.ts";
import {
  commitsCodec,
  leadingCodec,
  logMarkCodec,
  outrankedCodec,
  streamGrantCodec,
  voteAnswerCodec,
  voteAskCodec,
} from "../../../../node/wire/replication/consensus.ts";
import { anyU16, anyU32, anyU64, describeCodec } from "../../../support/replication/codec-suite.ts";

const GROUP = { table: tableId(1), slot: 3, term: 4 };
const GROUP_HEX = "00000001 0003 0000000000000004";
const anyGroup = { table: anyU32 as fc.Arbitrary<TableId>, slot: anyU16, term: anyU64 };
const anyPlace = fc.record({ segment: anyU64, offset: anyU64 });
const few = <T>(item: { [K in keyof T]: fc.Arbitrary<T[K]> }) => fc.array(fc.record<T>(item), { maxLength: 5 });

describeCodec({
  name: "vote ask",
  codec: voteAskCodec,
  golden: {
    message: { ...GROUP, replica: 6, isBinding: true, epoch: 9, fingerprint: 0xdeadbeef, endedTerm: 3 },
    hex: `${GROUP_HEX} 0000000000000006 01 0000000000000009 deadbeef 0000000000000003`,
  },
  arbitrary: fc.record({
    ...anyGroup,
    replica: anyU64,
    isBinding: fc.boolean(),
    epoch: anyU64,
    fingerprint: anyU32,
    endedTerm: anyU64,
  }),
});

describeCodec({
  name: "vote answer",
  codec: voteAnswerCodec,
  golden: {
    message: { ...GROUP, logs: [{ replica: 7, firstIndex: 1, commitIndex: 10, last: { term: 3, index: 11, crc: 5 } }] },
    hex: `${GROUP_HEX} 01 07 01 0a 0000000000000003 000000000000000b 00000005`,
  },
  arbitrary: fc.record({
    ...anyGroup,
    logs: few({
      replica: anyU64,
      firstIndex: anyU64,
      commitIndex: anyU64,
      last: fc.record({ term: anyU64, index: anyU64, crc: anyU32 }),
    }),
  }),
});

describeCodec({
  name: "leading",
  codec: leadingCodec,
  golden: {
    message: { announcements: [{ ...GROUP, hasEnded: true, successor: 7 }] },
    hex: `01 ${GROUP_HEX} 01 0000000000000007`,
  },
  arbitrary: fc.record({ announcements: few({ ...anyGroup, hasEnded: fc.boolean(), successor: anyU64 }) }),
});

describeCodec({
  name: "outranked",
  codec: outrankedCodec,
  golden: { message: GROUP, hex: GROUP_HEX },
  arbitrary: fc.record(anyGroup),
});

describeCodec({
  name: "stream grant",
  codec: streamGrantCodec,
  golden: { message: { lastStream: 2, keptEpoch: 9 }, hex: "00000002 0000000000000009" },
  arbitrary: fc.record({ lastStream: anyU32, keptEpoch: anyU64 }),
});

describeCodec({
  name: "commits",
  codec: commitsCodec,
  golden: { message: { streams: [{ stream: 2, index: 11 }] }, hex: "01 00000002 000000000000000b" },
  arbitrary: fc.record({ streams: few({ stream: anyU32, index: anyU64 }) }),
});

describeCodec({
  name: "log mark",
  codec: logMarkCodec,
  golden: {
    message: { start: 1, recovered: { segment: 2, offset: 3 }, durable: { segment: 4, offset: 5 }, isAware: false },
    hex: "0000000000000001 0000000000000002 0000000000000003 0000000000000004 0000000000000005 00",
  },
  arbitrary: fc.record({ start: anyU64, recovered: anyPlace, durable: anyPlace, isAware: fc.boolean() }),
});

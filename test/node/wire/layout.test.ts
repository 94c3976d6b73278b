import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { ByteReader } from "../../../node/base/bytes/byte-reader.ts";
import { handshakeRefusedCodec } from "../../../node/wire/handshake-messages.ts";
import {
  BOOLEAN,
  BYTES,
  fixedBytes,
  flags,
  ID128,
  joined,
  LATIN1,
  type Layout,
  list,
  oneOf,
  record,
  TEXT,
  U8,
  U16,
  U32,
  U64,
  untilEnd,
  VARINT,
} from "../../../node/wire/layout.ts";
import { protocolError } from "../../../node/wire/protocol-error.ts";
import { binlogSyncRefusedCodec } from "../../../node/wire/replication/binlog-sync.ts";
import { positionsAnswerCodec } from "../../../node/wire/replication/positions.ts";
import { snapshotBeginCodec } from "../../../node/wire/replication/snapshot.ts";
import { anyBytes, anyU16, anyU32, describeCodec, encodeMessage } from "../../support/replication/codec-suite.ts";

const inputOf = (hex: string) => new ByteReader(protocolError, Buffer.from(hex.replaceAll(" ", ""), "hex"));

describeCodec({
  name: "a layout of layouts",
  codec: joined(
    flags(["isA", "isB"]),
    record({ table: U32, kind: oneOf("kind", ["x", "y"], 1), slots: list(U16), names: untilEnd(LATIN1) }),
  ),
  golden: {
    message: { isA: false, isB: true, table: 1, kind: "y", slots: [3], names: ["\xff", ""] },
    hex: "02 00000001 02 01 0003 01ff 00",
  },
  arbitrary: fc.record({
    isA: fc.boolean(),
    isB: fc.boolean(),
    table: anyU32,
    kind: fc.constantFrom("x" as const, "y" as const),
    slots: fc.array(anyU16),
    names: fc.array(anyBytes.map((bytes) => bytes.toString("latin1"))),
  }),
});

it("each layout's leastBytes is the encoded size of its smallest value", () => {
  const smallest: [Layout<unknown>, unknown][] = [
    ...[U8, U16, U32, U64, VARINT].map((layout): [Layout<unknown>, unknown] => [layout, 0]),
    [ID128, "0".repeat(32)],
    [TEXT, ""],
    [LATIN1, ""],
    [BYTES, Buffer.alloc(0)],
    [BOOLEAN, false],
    [fixedBytes(3), Buffer.alloc(3)],
    [oneOf("kind", ["x"]), "x"],
    [list(U64), []],
    [untilEnd(U64), []],
    [joined(flags(["isA"]), record({ a: U16, b: U64 })), { isA: false, a: 0, b: 0 }],
  ];
  for (const [layout, value] of smallest) expect(layout.leastBytes).toBe(encodeMessage(layout, value).length);
});

it.each<[string, Layout<unknown>, string]>([
  ["the byte 2 for yes or no", BOOLEAN, "02"],
  ["the unknown colour 0", oneOf("colour", ["red"], 1), "00"],
  ["the unknown colour 2", oneOf("colour", ["red"], 1), "02"],
  ["unknown flags beside isA, isB", flags(["isA", "isB"]), "04"],
  ["a count of more than its payload holds", list(U16), "02 0001 00"],
  ["a list of 3 items where 2 are allowed", list(U8, 2), "03 00 00 00"],
  ["a payload that ends too early", untilEnd(U16), "0001 00"],
])("decoding invalid bytes fails with a protocol error: %s", (problem, layout, hex) => {
  expect(() => layout.read(inputOf(hex))).toThrow(`a peer sent ${problem}`);
});

// A name's wire code is its index in a list, so these tests fail if such a list is reordered.
describe("the wire codes of released versions are unchanged", () => {
  const zeros = (count: number) => "00".repeat(count);
  const namesOf = (numbers: number[], nameOf: (byte: string) => unknown) =>
    numbers.map((number) => nameOf(`0${number}`)).join(" ");

  it("for handshake refusals", () => {
    expect(namesOf([1, 2, 3, 4, 5, 6, 7, 8, 9], (byte) => handshakeRefusedCodec.read(inputOf(`${byte}00`)).code)).toBe(
      "version otherCluster otherNode self retired badProof stopping busy badCertificate",
    );
  });

  it("for replication stream refusals", () => {
    expect(namesOf([1, 2, 3, 4, 5, 6, 7], (byte) => binlogSyncRefusedCodec.read(inputOf(byte + zeros(17))).code)).toBe(
      "notLeader olderTerm unknownReplica noSuchSlot stopping behind ahead",
    );
  });

  it("for replica states", () => {
    const kindOf = (byte: string) =>
      positionsAnswerCodec.read(inputOf(`01${zeros(6)}${byte}${zeros(28)}`)).slots[0]?.kind;
    expect(namesOf([0, 1, 2, 3, 4], kindOf)).toBe("standing copying leading absent refusing");
  });

  it("for snapshot causes", () => {
    expect(namesOf([1, 2, 3], (byte) => snapshotBeginCodec.read(inputOf(zeros(60) + byte)).cause)).toBe(
      "logGone diverged emptyFollower",
    );
  });
});

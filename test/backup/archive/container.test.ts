import { createHash } from "node:crypto";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { z } from "zod";
import {
  headerEndOf,
  packContainer,
  packDocument,
  unpackBody,
  unpackDocument,
  unpackHeader,
} from "../../../backup/archive/container.ts";
import { codeOf } from "../../../node/base/errors.ts";
import { anyBytes } from "../../support/replication/codec-suite.ts";

const key = "the/key";
const DAMAGED = { code: "ArchiveDamaged", data: { key } };
/** The size of the fields at the start of a container. Their SHA-256 checksum follows them. */
const FIELD_BYTES = 105;
const SAMPLE = await packContainer("log", { header: Buffer.from("header"), body: Buffer.from("body ".repeat(50)) });

async function unpack(bytes: Buffer): Promise<Buffer[]> {
  return [await unpackHeader("log", { key, bytes }), await unpackBody("log", { key, bytes })];
}

/** Returns a copy of SAMPLE with the prefix byte at offset `at` set to `value`, and with the checksum recomputed. */
function withField(at: number, value: number): Buffer {
  const bytes = Buffer.from(SAMPLE);
  bytes[at] = value;
  createHash("sha256").update(bytes.subarray(0, FIELD_BYTES)).digest().copy(bytes, FIELD_BYTES);
  return bytes;
}

test("a container's header and body round-trip, and the header can be read without the body", async () => {
  await fc.assert(
    fc.property(anyBytes, anyBytes, async (header, body) => {
      const bytes = await packContainer("log", { header, body });
      expect(await unpack(bytes)).toEqual([header, body]);
      const end = headerEndOf("log", { key, bytes: bytes.subarray(0, 137) });
      expect(await unpackHeader("log", { key, bytes: bytes.subarray(0, end) })).toEqual(header);
    }),
  );
});

test("unpacking a container detects a changed byte, truncation, an appended byte and the wrong kind of object", async () => {
  for (const [at, byte] of SAMPLE.entries()) {
    await expect(unpack(Buffer.from(SAMPLE).fill(byte ^ 0x80, at, at + 1)), `byte ${at}`).rejects.toMatchObject(
      DAMAGED,
    );
    await expect(unpack(SAMPLE.subarray(0, at))).rejects.toMatchObject(DAMAGED);
  }
  await expect(unpack(Buffer.concat([SAMPLE, Buffer.alloc(1)]))).rejects.toMatchObject(DAMAGED);
  await expect(unpackBody("part", { key, bytes: SAMPLE })).rejects.toMatchObject(DAMAGED);
});

test("an object with a newer format or feature level fails with ArchiveTooNew, not as damage", async () => {
  for (const at of [5, 7]) await expect(unpack(withField(at, 99))).rejects.toMatchObject({ code: "ArchiveTooNew" });
  const bytes = Buffer.from(packDocument({}).toString().replace('"format":1', '"format":2'));
  expect(() => unpackDocument(z.object({}), { key, bytes })).toThrow("use the release of pika that wrote it");
});

test("a container with a changed prefix field and a valid checksum unpacks correctly or fails with an archive error", async () => {
  const sections = await unpack(SAMPLE);
  for (let at = 0; at < FIELD_BYTES; at++) {
    for (const value of [0, 0xff]) {
      const outcome = await unpack(withField(at, value)).catch((error: unknown) => codeOf(error) ?? error);
      expect([sections, "ArchiveDamaged", "ArchiveTooNew"], `byte ${at}`).toContainEqual(outcome);
    }
  }
});

test("the checksum of a JSON document tolerates reformatting, and detects any changed byte that alters the content", () => {
  const schema = z.object({ name: z.string(), count: z.int() });
  const content = { name: "größe", count: 12 };
  const packed = packDocument(content);
  const pretty = Buffer.from(JSON.stringify(JSON.parse(packed.toString()), null, 2));
  expect(unpackDocument(schema, { key, bytes: pretty })).toEqual(content);
  expect(() => unpackDocument(schema, { key, bytes: packDocument({ name: 1 }) })).toThrow("the/key is damaged: name");
  for (const [at, byte] of packed.entries()) {
    let outcome: unknown;
    try {
      outcome = unpackDocument(schema, { key, bytes: Buffer.from(packed).fill(byte ^ 1, at, at + 1) });
    } catch (error) {
      outcome = codeOf(error);
    }
    expect([content, "ArchiveDamaged", "ArchiveTooNew"]).toContainEqual(outcome);
  }
});

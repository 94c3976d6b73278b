import { expect, test } from "vitest";
import { Argv } from "../../../node/base/argv.ts";

test("an Argv returns each argument as text or as bytes", () => {
  const argv = Argv.of("SET", Buffer.from([0, 255]), 12);
  expect(argv.count).toBe(3);
  expect(argv.text(0)).toBe("SET");
  expect([...argv.view(1)]).toEqual([0, 255]);
  expect(argv.text(2)).toBe("12");
  expect(argv.sizeBytes()).toBe(7);
});

test("an Argv grows beyond its initial capacity", () => {
  const argv = new Argv(Buffer.from("abcdef"), 1);
  for (let i = 0; i < 6; i++) argv.push(i, i + 1);
  expect(Array.from({ length: 6 }, (_, i) => argv.text(i)).join("")).toBe("abcdef");
});

test("the copy from own() is unchanged when the original buffer is overwritten", () => {
  const buf = Buffer.from("..GETkey..");
  const argv = new Argv(buf);
  argv.push(2, 5);
  argv.push(5, 8);
  const owned = argv.own();
  buf.fill(0);
  argv.reset(buf);
  expect([owned.text(0), owned.text(1), owned.count]).toEqual(["GET", "key", 2]);
});

test("the copy from shared() keeps its arguments when the original Argv is reused", () => {
  const argv = Argv.of("SET", "k", "v");
  const shared = argv.shared();
  argv.reset(argv.buf);
  argv.push(0, 1);
  expect(shared.buf).toBe(argv.buf);
  expect([shared.text(0), shared.text(2), shared.count]).toEqual(["SET", "v", 3]);
});

test("300 copies from shared(), of different lengths, each keep their own arguments", () => {
  const parts = Array.from({ length: 300 }, (_, i) => Array.from({ length: 1 + (i % 40) }, (_, j) => `${i * j}`));
  const copies = parts.map((one) =>
    Argv.of(...one)
      .shared()
      .shared(),
  );
  expect(copies.map((copy) => Array.from({ length: copy.count }, (_, i) => copy.text(i)))).toEqual(parts);
  expect(copies.map((copy) => copy.sizeBytes())).toEqual(parts.map((one) => one.join("").length));
});

import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { HANDSHAKE_MESSAGES, MESSAGES } from "../../../node/wire/messages.ts";

const ALL = Object.entries({ ...HANDSHAKE_MESSAGES, ...MESSAGES });

it("each message has a unique type number", () => {
  expect(new Set(ALL.map(([, { type }]) => type)).size).toBe(ALL.length);
});

it("no message has the number of a retired one", () => {
  expect(ALL.filter(([, { type }]) => [0x0c, 0x13, 0x14].includes(type))).toEqual([]);
});

it("each message's type number and sender match peer-wire.md", () => {
  const text = readFileSync(new URL("../../../docs/formats/peer-wire.md", import.meta.url), "utf8");
  const letters = { dialer: "d", acceptor: "a", both: "both" };
  for (const [name, { type, sentBy }] of Object.entries(MESSAGES)) {
    const title = name[0]?.toUpperCase() + name.slice(1);
    expect(text).toContain(`| 0x${type.toString(16).padStart(2, "0")} | ${title} | ${letters[sentBy]} |`);
  }
});

import * as fc from "fast-check";
import { describe, expect, it, onTestFinished } from "vitest";
import { Decoder } from "../../../node/resp/decoder.ts";
import { commandLimit, type DecoderLimits, FULL_LIMITS, UNAUTHENTICATED_LIMITS } from "../../../node/resp/limits.ts";
import { budget } from "../../support/random-budget.ts";

interface Result {
  commands: string[][];
  error: string;
}

/**
 * Feeds the chunks one by one, and returns the decoded commands as latin1 texts, up to the first error.
 * For a command that the decoder refuses, the result has the refusal in its place.
 */
function decode(chunks: readonly Buffer[], limits: DecoderLimits = FULL_LIMITS): Result {
  const decoder = new Decoder(limits);
  const commands: string[][] = [];
  for (const chunk of chunks) {
    decoder.feed(chunk);
    for (let got = decoder.next(); got !== "more"; got = decoder.next()) {
      if (got === "error") return { commands, error: decoder.error };
      if (got === "refused") commands.push([decoder.refusal]);
      else commands.push(Array.from({ length: decoder.argv.count }, (_, i) => decoder.argv.text(i)));
    }
  }
  return { commands, error: "" };
}

function encode(command: readonly Buffer[]): Buffer {
  const parts: Buffer[] = [Buffer.from(`*${command.length}\r\n`)];
  for (const part of command) parts.push(Buffer.from(`$${part.length}\r\n`), part, Buffer.from("\r\n"));
  return Buffer.concat(parts);
}

function cut(bytes: Buffer, cuts: readonly number[]): Buffer[] {
  const places = [...new Set(cuts.map((place) => place % (bytes.length + 1)))].sort((a, b) => a - b);
  const chunks: Buffer[] = [];
  let from = 0;
  for (const place of [...places, bytes.length]) {
    // Copy each chunk into its own buffer, as a socket would deliver it.
    chunks.push(Buffer.from(bytes.subarray(from, place)));
    from = place;
  }
  return chunks;
}

const text = (line: string) => decode([Buffer.from(line, "latin1")]);

describe("the RESP decoder", () => {
  it("returns each command's arguments without copying them", () => {
    const chunk = Buffer.from("*2\r\n$3\r\nGET\r\n$1\r\na\r\n*1\r\n$4\r\nPING\r\n");
    const decoder = new Decoder();
    decoder.feed(chunk);
    expect(decoder.next()).toBe("command");
    expect(decoder.argv.buf).toBe(chunk);
    expect([decoder.argv.text(0), decoder.argv.text(1)]).toEqual(["GET", "a"]);
    expect(decoder.next()).toBe("command");
    expect(decoder.argv.text(0)).toBe("PING");
    expect(decoder.next()).toBe("more");
    expect(decoder.bufferedBytes).toBe(0);
  });

  it("no longer refers to a pooled input buffer after detach(), whether or not a command is incomplete", () => {
    const pool = Buffer.from("....*1\r\n$4\r\nPING\r\n*2\r\n$3\r\nGET\r\n$1\r\n");
    for (const nextCount of [1, 2]) {
      const decoder = new Decoder();
      const shared = Buffer.from(pool);
      decoder.feed(shared.subarray(4));
      for (let i = 0; i < nextCount; i++) decoder.next();
      decoder.detach();
      shared.fill(0);
      expect(decoder.argv.text(0)).toBe(nextCount === 1 ? "PING" : "GET");
      decoder.feed(Buffer.from("k\r\n"));
      expect([decoder.next(), decoder.argv.text(0), decoder.argv.text(1)]).toEqual(["command", "GET", "k"]);
    }
  });

  it("ignores arrays with a zero or negative length", () => {
    expect(text("*0\r\n*-1\r\n*-10\r\n*1\r\n$4\r\nPING\r\n")).toEqual({ commands: [["PING"]], error: "" });
  });

  it("accepts empty arguments", () => {
    expect(text("*2\r\n$4\r\nECHO\r\n$0\r\n\r\n").commands).toEqual([["ECHO", ""]]);
  });

  it.each([
    ["*abc\r\n", "invalid multibulk length"],
    ["*01\r\n", "invalid multibulk length"],
    ["*\r\n", "invalid multibulk length"],
    ["*2147483648\r\n", "invalid multibulk length"],
    ["*99999999999999999999999\r\n", "invalid multibulk length"],
    ["*--1\r\n", "invalid multibulk length"],
    ["*1\r\n:5\r\n", "expected '$', got ':'"],
    ["*1\r\n$-1\r\n", "invalid bulk length"],
    ["*1\r\n$x\r\n", "invalid bulk length"],
    ["*1\r\n$536870913\r\n", "invalid bulk length"],
    [`*${"1".repeat(70000)}`, "too big mbulk count string"],
    [`*1\r\n$${"1".repeat(70000)}`, "too big bulk count string"],
    ["x".repeat(70000), "too big inline request"],
    ['set "a\r\n', "unbalanced quotes in request"],
  ])("returns Redis's protocol error for %.20j", (line, error) => {
    expect(text(line).error).toBe(`ERR Protocol error: ${error}`);
    const bytes = Buffer.from(line);
    const cuts = Array.from({ length: 300 }, (_, i) => i * 233);
    expect(decode(cut(bytes, cuts)).error).toBe(`ERR Protocol error: ${error}`);
  });

  it("applies lower size limits to an unauthenticated connection", () => {
    const eleven = encode(Array.from({ length: 11 }, () => Buffer.from("a")));
    expect(decode([eleven], UNAUTHENTICATED_LIMITS).error).toBe("ERR Protocol error: unauthenticated multibulk length");
    const long = encode([Buffer.alloc(16 * 1024 + 1)]);
    expect(decode([long], UNAUTHENTICATED_LIMITS).error).toBe("ERR Protocol error: unauthenticated bulk length");
    expect(decode([encode([Buffer.alloc(16 * 1024)])], UNAUTHENTICATED_LIMITS).commands).toHaveLength(1);
  });

  it.each(["POST / HTTP/1.1\r\n", "Host: localhost\r\n", "hOST:\r\n"])(
    "stops at a line that looks like HTTP: %j",
    (line) => {
      const { commands, error } = text(`PING\r\n${line}\r\nFLUSHALL\r\n`);
      expect([commands, error]).toEqual([[["PING"]], expect.stringContaining("an HTTP request")]);
      expect(text("POSTS\r\nHOST\r\n").commands).toEqual([["POSTS"], ["HOST"]]);
    },
  );

  it("skips an oversized command, reports its size, and continues with the next command", async () => {
    const limits = { ...FULL_LIMITS, commandBytes: 40 };
    const fitting = ["a".repeat(10), "b".repeat(10)];
    const large = encode([Buffer.alloc(10), Buffer.from("PING\r\n".repeat(5)), Buffer.alloc(0), Buffer.alloc(100)]);
    const bytes = Buffer.concat([large, encode(fitting.map((word) => Buffer.from(word))), large]);
    const refusal = [
      `ERR the command has ${large.length} bytes, and the limit is 40: send the data in smaller commands`,
    ];
    await fc.assert(
      fc.property(fc.array(fc.nat(), { maxLength: 80 }), (places) => {
        expect(decode(cut(bytes, places), limits)).toEqual({ commands: [refusal, fitting, refusal], error: "" });
      }),
    );
  });

  it("accepts more than a million arguments if the node's memory allows it", () => {
    const count = 1_100_000;
    const bytes = Buffer.from(`*${count}\r\n${"$0\r\n\r\n".repeat(count)}`);
    const decoder = new Decoder();
    decoder.feed(bytes);
    expect([decoder.next(), decoder.argv.count]).toEqual(["command", count]);
    const before = commandLimit.bytes;
    onTestFinished(() => {
      commandLimit.bytes = before;
    });
    commandLimit.bytes = 8_000_000;
    expect(decode([bytes, Buffer.from("PING\r\n")]).commands).toEqual([
      ["ERR the command has 1100000 arguments, and this node allows 1048576: send them in several commands"],
      ["PING"],
    ]);
  });

  it("decodes nothing after an error", () => {
    const decoder = new Decoder();
    decoder.feed(Buffer.from("*x\r\n*1\r\n$4\r\nPING\r\n"));
    expect(decoder.next()).toBe("error");
    expect(decoder.next()).toBe("error");
  });
});

describe("splitting the input at any points", () => {
  const argument = fc.oneof(
    { weight: 5, arbitrary: fc.uint8Array({ maxLength: 12 }).map((bytes) => Buffer.from(bytes)) },
    { weight: 1, arbitrary: fc.integer({ min: 0, max: 5000 }).map((size) => Buffer.alloc(size, 13)) },
  );
  const arrays = fc.array(argument, { minLength: 1, maxLength: 6 }).map(encode);
  const inline = fc
    .constantFrom("PING\r\n", 'set a "b\\x00c"\r\n', "\r\n", "*0\r\n", "*-1\r\n")
    .map((line) => Buffer.from(line));
  const cuts = fc.array(fc.nat(), { maxLength: 40 });

  it("gives the same commands", async () => {
    await fc.assert(
      fc.property(fc.array(fc.oneof(arrays, inline), { maxLength: 12 }), cuts, (parts, places) => {
        const bytes = Buffer.concat(parts);
        const whole = decode([bytes]);
        expect(whole.error).toBe("");
        expect(decode(cut(bytes, places))).toEqual(whole);
      }),
    );
  });

  it("gives the same commands if some chunks are queued before they are decoded", async () => {
    const words = Array.from({ length: 100 }, (_, i) => String(i).repeat(1000));
    const bytes = Buffer.concat(words.map((word) => encode([Buffer.from(word)])));
    await fc.assert(
      fc.property(cuts, fc.nat(10), (places, period) => {
        const decoder = new Decoder();
        const seen: string[] = [];
        for (const [i, chunk] of cut(bytes, places).entries()) {
          if (i % 2 === 0) decoder.enqueue(chunk);
          else decoder.feed(chunk);
          if (i % period === 0 && decoder.next() === "command") seen.push(decoder.argv.text(0));
        }
        while (decoder.next() === "command") seen.push(decoder.argv.text(0));
        expect([seen.join() === words.join(), decoder.bufferedBytes]).toEqual([true, 0]);
      }),
    );
  });

  it("gives the same commands and errors for invalid input", async () => {
    const piece = fc.oneof(
      fc.constantFrom(
        "*",
        "$",
        "\r\n",
        "1",
        "0",
        "-1",
        "3",
        "*1\r\n",
        "$3\r\nabc\r\n",
        '"',
        "'",
        "\\x",
        " ",
        "PING\r\n",
      ),
      fc.string({ unit: "binary", maxLength: 5 }),
    );
    await fc.assert(
      fc.property(fc.array(piece, { maxLength: 40 }), cuts, (pieces, places) => {
        const bytes = Buffer.from(pieces.join(""), "latin1");
        expect(decode(cut(bytes, places))).toEqual(decode([bytes]));
      }),
      { numRuns: budget(500) },
    );
  });
});

describe("to save memory, the decoder", () => {
  it("allocates nothing for lengths that are announced but not yet received", () => {
    const decoder = new Decoder();
    const before = process.memoryUsage().arrayBuffers;
    decoder.feed(Buffer.from("*1048576\r\n$536870912\r\nx"));
    expect(decoder.next()).toBe("more");
    decoder.feed(Buffer.from("y"));
    expect(decoder.next()).toBe("more");
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(1024 * 1024);
  });

  it("copies a bulk string only a few times when it arrives in many chunks", () => {
    const size = 8 * 1024 * 1024;
    const bytes = encode([Buffer.from("SET"), Buffer.from("k"), Buffer.alloc(size, 7)]);
    const decoder = new Decoder();
    const buffers = new Set<ArrayBufferLike>();
    for (let at = 0; at < bytes.length; at += 1000) {
      decoder.feed(bytes.subarray(at, at + 1000));
      if (decoder.next() === "command") break;
      buffers.add(decoder.argv.buf.buffer);
    }
    expect(decoder.argv.lengthOf(2)).toBe(size);
    // Doubling from 1,000 bytes to 8 MiB takes about 13 buffers. Copying for each chunk would take 8,000.
    expect(buffers.size).toBeLessThan(20);
  });

  it("shrinks its array of offsets after a command with very many arguments", () => {
    const decoder = new Decoder();
    decoder.feed(encode(Array.from({ length: 50000 }, () => Buffer.from("a"))));
    expect(decoder.next()).toBe("command");
    expect(decoder.argv.count).toBe(50000);
    decoder.feed(encode([Buffer.from("PING")]));
    expect(decoder.next()).toBe("command");
    expect(decoder.argv.offsets.length).toBeLessThan(5000);
  });
});

describe("a large command", () => {
  const bulk = (sizeBytes: number) => `$${sizeBytes}\r\n${"x".repeat(sizeBytes)}\r\n`;

  it.each([
    ["one long argument and options", () => `*5\r\n${[3, 1, 20_000_000, 2, 2].map(bulk).join("")}`],
    ["many arguments", () => `*20002\r\n${bulk(5)}${bulk(1)}${bulk(1000).repeat(20_000)}`],
  ])("is copied to a larger buffer only early in its arrival, even if more commands follow: %s", (_what, make) => {
    const bytes = Buffer.from(make() + "PING\r\n".repeat(20_000), "latin1");
    const decoder = new Decoder();
    let lastMoveAt = 0;
    for (let at = 0; decoder.next() === "more"; at += 65_536) {
      const before = decoder.argv.buf;
      decoder.reserve();
      decoder.feed(bytes.subarray(at, at + 65_536));
      if (decoder.argv.buf !== before) lastMoveAt = at;
    }
    expect(decoder.argv.sizeBytes()).toBeGreaterThan(20_000_000);
    expect(lastMoveAt).toBeLessThan(1_000_000);
  });

  it("gets no large buffer just for announcing its length", () => {
    const decoder = new Decoder();
    for (const text of ["*1\r\n$500000000\r\n", "x".repeat(1000)]) {
      decoder.feed(Buffer.from(text));
      expect(decoder.next()).toBe("more");
      decoder.reserve();
    }
    expect(decoder.argv.buf.length).toBeLessThan(3000);
  });

  it("that is refused while it arrives uses no memory, and gets its error after its last byte", () => {
    const bytes = Buffer.from(`*3\r\n${[3, 1_000_000, 2].map(bulk).join("")}PING\r\n`);
    const decoder = new Decoder();
    decoder.feed(bytes.subarray(0, 100_000));
    expect([decoder.next(), decoder.wantedBytes > 1_000_000]).toEqual(["more", true]);
    decoder.refuse("OOM no");
    decoder.feed(bytes.subarray(100_000, 900_000));
    expect([decoder.next(), decoder.reservedBytes]).toEqual(["more", 0]);
    decoder.feed(bytes.subarray(900_000));
    expect([decoder.next(), decoder.refusal, decoder.next()]).toEqual(["refused", "OOM no", "command"]);
  });
});

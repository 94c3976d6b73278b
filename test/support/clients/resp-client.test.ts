import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { ReplySplitter } from "./reply-splitter.ts";
import { type ClientOptions, ReplyError, RespClient, WrongReply } from "./resp-client.ts";

/** Starts a fake server that sends `answer` whenever it receives data, and returns a client connected to it. */
async function answeredWith(answer: string, options: ClientOptions = {}): Promise<RespClient> {
  const server = createServer((socket) => socket.on("error", () => {}).on("data", () => socket.write(answer)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const client = await RespClient.connect((server.address() as AddressInfo).port, options);
  onTestFinished(() => {
    client.close();
    server.close();
  });
  return client;
}

test("ReplySplitter returns the same replies wherever its input is split into chunks", () => {
  const replies = ["+OK\r\n", "$0\r\n\r\n", "*2\r\n$4\r\na\r\nb\r\n*0\r\n", "%1\r\n:1\r\n_\r\n", "*-1\r\n"];
  const bytes = Buffer.from(replies.join(""));
  for (let at = 0; at <= bytes.length; at++) {
    const splitter = new ReplySplitter(3);
    const found = [bytes.subarray(0, at), bytes.subarray(at)].flatMap((chunk) => splitter.feed(chunk));
    expect([found.map(String), splitter.isAtEnd]).toEqual([replies, true]);
  }
});

test.each(["+OK\r\n+OK\r\n", "$1\r\nab\r\n", ":x\r\n", "+OK\n", "_\r\n"])(
  "RespClient fails the call and disconnects on an invalid RESP2 reply: %j",
  async (answer) => {
    const client = await answeredWith(answer, { protocol: 2 });
    await expect(client.call("PING")).rejects.toThrow(WrongReply);
    expect(client.isOpen).toBe(false);
  },
);

test("RespClient.call returns an error reply as a value, and RespClient.ask throws it", async () => {
  const client = await answeredWith("-ERR no\r\n");
  expect(await client.call("PING")).toEqual({ error: "ERR no" });
  await expect(client.ask("PING")).rejects.toThrow(ReplyError);
});

test("RespClient separates RESP3 pushes from replies, and treats an array that starts with 'message' as a reply", async () => {
  const client = await answeredWith(">2\r\n$10\r\ninvalidate\r\n_\r\n*1\r\n$7\r\nmessage\r\n");
  expect([await client.call("LRANGE l 0 0"), client.pushes]).toEqual([["message"], [["invalidate", null]]]);
});

test("RespClient.call fails on a timeout, and RespClient.expect fails on unexpected bytes", async () => {
  await expect((await answeredWith("$1\r\n", { timeoutMs: 1 })).call("GET a")).rejects.toThrow('["GET","a"]');
  await expect((await answeredWith("abc")).send("x").expect("ax")).rejects.toThrow('got "abc"');
});

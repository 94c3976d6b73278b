/** A real node with and without I/O threads: what it reports, and a clean stop under load. */

import { expect, onTestFinished, test } from "vitest";
import { command, RespClient } from "../support/clients/resp-client.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const PIPELINE = 5;

const answersOf = ({ received }: RespClient) => received.split("\r\n").slice(0, -1);

/**
 * Starts a client that increments a counter, and sends each pipeline only after the previous one is answered.
 * Writing to a connection that the node has closed would discard the replies that are still unread.
 */
function startCounting(port: number): RespClient {
  const writer = new RespClient(port);
  let sentCount = 0;
  const sendMore = () => {
    if (answersOf(writer).length < sentCount) return;
    sentCount += PIPELINE;
    writer.send(command("INCR", "counter").repeat(PIPELINE));
  };
  writer.socket.on("data", sendMore);
  sendMore();
  return writer;
}

test.each([0, 2])(
  "a node reports its I/O thread count, and replies to every executed write before it shuts down (%i threads)",
  async (count) => {
    const cluster = new ProcessCluster();
    onTestFinished(() => cluster.remove());
    // With `--fsync always`, replies wait for the disk, so some are still pending when the node stops.
    const flags = ["--io-threads", `${count}`, "--fsync", "always"];
    const { name, port, process } = await cluster.startAlone({ flags });
    await cluster.at(name, async (redis) => {
      expect(await redis.config("GET", "io-threads")).toEqual(["io-threads", `${count}`]);
      expect(await redis.info("server")).toContain(`io_threads:${count}\r\n`);
      expect(await redis.info("server")).toContain(`io_threads_active:${count === 0 ? 0 : 1}\r\n`);
    });

    const writers = Array.from({ length: 8 }, () => startCounting(port));
    await waitFor(() => writers.every(({ received }) => received.length > 2000));
    expect(await process.stop()).toBe(0);
    await Promise.all(writers.map((writer) => writer.closed()));

    // All writers increment one counter, so the number of replies must equal the stored value.
    await cluster.startAlone();
    const stored = Number(await cluster.at(name, (redis) => redis.get("counter")));
    const numbers = writers.flatMap(answersOf).map((answer) => Number(answer.slice(1)));
    expect(numbers.length).toBe(stored);
    expect(numbers.toSorted((a, b) => a - b)).toEqual(numbers.map((_, index) => index + 1));
  },
);

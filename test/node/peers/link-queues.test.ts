/** Tests a link's send queues over real sockets: which messages overtake others, and how a paused link behaves. */

import { describe, expect, it, onTestFinished } from "vitest";
import { nextTurn } from "../../../node/base/clock.ts";
import { BASE_WINDOW_BYTES } from "../../../node/peers/core/link-window.ts";
import { DEFAULT_LINK_LIMITS } from "../../../node/peers/peer-link.ts";
import { PART_BYTES } from "../../../node/wire/frame.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { PeerNode } from "../../support/replication/peer-node.ts";
import { TRANSPORTS } from "../../support/replication/transports.ts";
import { waitFor } from "../../support/wait-for.ts";

const { pingIntervalMs, maxSilentIntervals } = DEFAULT_LINK_LIMITS;
/** The payload of a LaneWatch message for one key of 2^17 bytes, which is half of `PART_BYTES`. */
const WATCH = [
  Buffer.from("0000000000000001" + "00000000" + "00000001" + "0000" + "01" + "808008", "hex"),
  Buffer.alloc(PART_BYTES / 2),
];

/** Runs enough event-loop iterations for all data in flight to arrive over loopback. */
async function flow(): Promise<void> {
  for (let turn = 0; turn < 50; turn++) await nextTurn();
}

describe.each(TRANSPORTS)("a link over %s", (_name, tls) => {
  async function linked() {
    const clock = new VirtualClock();
    const arrived: string[] = [];
    const handlers = { laneWatch: () => void arrived.push("large"), cancel: () => void arrived.push("small") };
    const [near, far] = [new PeerNode({ tls, clock, number: 1 }), new PeerNode({ tls, clock, number: 2, handlers })];
    for (const node of [near, far]) {
      await node.start();
      onTestFinished(() => node.stop());
    }
    near.knows([{ number: 2, port: far.server.port }]);
    const dialer = await near.linked(far);
    return { clock, arrived, near, far, dialer, acceptor: await waitFor(() => [...far.links][0]) };
  }

  it("delays a small message by at most one flow-control window of large messages", async () => {
    const { arrived, near, dialer, acceptor } = await linked();
    acceptor.hold();
    let count = 0;
    for (; dialer.hasLargeRoom; count++) dialer.sendLarge("laneWatch", count, WATCH);
    await flow();
    expect(dialer.hasRoom).toBe(true);
    dialer.send("cancel", 0, {});
    dialer.flush();
    acceptor.release();
    await waitFor(() => arrived.length > count);
    expect(arrived.indexOf("small")).toBeLessThanOrEqual(BASE_WINDOW_BYTES / (PART_BYTES / 2));
    expect(near.drainCount).toBe(1);
  });

  it("does not time out while the acceptor has paused reading", async () => {
    const { clock, arrived, near, far, dialer, acceptor } = await linked();
    acceptor.hold();
    dialer.send("cancel", 0, {});
    for (let interval = 0; interval < 4 * maxSilentIntervals; interval++) {
      await flow();
      clock.advance(pingIntervalMs);
    }
    expect([arrived, near.closed, far.closed]).toEqual([[], [], []]);
    acceptor.release();
    await waitFor(() => arrived.length === 1);
  });

  it("keeps writing beyond its flow-control window while its reading is paused, and signals when it has drained", async () => {
    const { far, acceptor } = await linked();
    acceptor.hold();
    acceptor.send("binlogSync", 1, { term: 1, lastIndex: 1, entries: [Buffer.alloc(16 * BASE_WINDOW_BYTES)] });
    expect([acceptor.hasBulkRoom, acceptor.hasRoom]).toEqual([false, true]);
    await waitFor(() => acceptor.queuedBytes === 0);
    expect([far.drainCount, far.closed]).toEqual([1, []]);
  });
});

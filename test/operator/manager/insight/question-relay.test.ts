import { expect, test } from "vitest";
import { MAX_QUESTIONS } from "../../../../node/meta/api/insight-relay.ts";
import { type NodeId, tableId } from "../../../../node/meta/ids.ts";
import { QuestionRelay, WATCH_MS } from "../../../../operator/manager/insight/question-relay.ts";
import { settle, VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const [A, B] = [nodeIdOf(0), nodeIdOf(1)];
const { signal } = new AbortController();

class Play {
  readonly clock = new VirtualClock();
  readonly relay = new QuestionRelay(this.clock);
  up = [A, B];

  /** Resolves with the nodes that answered, and the time that the caller waited. */
  async ask(table = 1): Promise<[NodeId[] | undefined, number]> {
    const startMs = this.clock.monotonicMs();
    const answers = await this.relay.ask({ kind: "slow", table: tableId(table) }, () => this.up, signal);
    return [answers && [...answers.keys()], this.clock.monotonicMs() - startMs];
  }

  /** Lets the node poll once and answer its questions. Returns the number of questions. */
  async serve(nodeId: NodeId): Promise<number> {
    const { questions } = await this.relay.poll(nodeId, signal);
    for (const { id } of questions) this.relay.noteAnswer({ nodeId, id, answer: { kind: "slow", commands: [] } });
    await settle();
    return questions.length;
  }

  async pass(durationMs: number): Promise<void> {
    for (let ms = 0; ms < durationMs; ms += 50) {
      this.clock.advance(50);
      await settle();
    }
  }
}

test("concurrent callers share one query to the nodes, and the nodes are told to stop polling once no caller is left", async () => {
  const play = new Play();
  expect(play.relay.isWatched).toBe(false);
  const asking = Promise.all([play.ask(), play.ask()]);
  expect([play.relay.isWatched, await play.serve(A), await play.serve(B)]).toEqual([true, 1, 1]);
  const both = [[A, B], 0];
  expect([...(await asking), await play.ask()]).toEqual([both, both, both]);
  play.clock.advance(WATCH_MS);
  expect(await play.relay.poll(A, signal)).toEqual({ isWatched: false, questions: [] });
  expect(play.clock.pendingCount).toBe(0);
});

test("a query to the nodes stops waiting for a node that goes down", async () => {
  const play = new Play();
  const asking = play.ask();
  await play.serve(A);
  play.up = [A];
  await play.pass(100);
  expect(await asking).toEqual([[A], 50]);
});

test("a hung node delays only one query, and its last answer is reused for a few seconds", async () => {
  const play = new Play();
  await Promise.all([play.ask(), play.serve(A), play.serve(B)]);
  const rounds = [];
  for (let round = 0; round < 6; round++) {
    await play.pass(600);
    const asking = play.ask();
    await play.serve(A);
    await play.pass(400);
    rounds.push(await asking);
  }
  const [both, one] = [
    [[A, B], 0],
    [[A], 0],
  ];
  expect(rounds).toEqual([[[A, B], 300], both, both, both, one, one]);
});

test("pending queries to the nodes are limited, and closing the relay ends every wait", async () => {
  const play = new Play();
  const asking = Array.from({ length: MAX_QUESTIONS }, (_, i) => play.ask(i + 1));
  expect(await play.ask(1000)).toEqual([undefined, 0]);
  expect(await play.serve(A)).toBe(MAX_QUESTIONS);
  const polling = play.relay.poll(A, signal);
  play.relay.close();
  expect(await polling).toEqual({ isWatched: false, questions: [] });
  expect((await Promise.all(asking))[0]).toEqual([[A], 0]);
});

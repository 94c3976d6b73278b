/**
 * Measures the cost of sampling for hot and large keys, relative to the cheapest command: a cached GET, without request decoding
 * or reply I/O. Both are timed in alternating rounds of one run.
 *
 *   node test/bench/in-process/key-sampling.ts
 */

import { Argv } from "../../../node/base/argv.ts";
import { commandNamed } from "../../../node/commands/registry.ts";
import { ReplyWriter } from "../../../node/resp/reply.ts";
import { KeySampler, LARGE_COMMAND_BYTES } from "../../../node/shard/sampling/key-sampler.ts";
import { testMemory } from "../../support/limits/test-memory.ts";
import { TestDataPlane, TestDisk } from "../../support/storage/test-data-plane.ts";

const KEYS = 20_000;
const ROUNDS = 120;
const WARM_ROUNDS = 20;
const TURN_COMMANDS = 100;
/** The command rates to simulate for the sampler, in commands per second. */
const RATES = [1000, 10_000, 100_000, 500_000];

const node = await new TestDataPlane(new TestDisk(), { cacheBytes: 64 * 1024 * 1024 }).lead(1);
for (let i = 0; i < KEYS; i++) await node.run(0, "SET", `user:${i}:profile`, "value");
await node.endTurn();
const { shard } = node.replica(0);
const command = commandNamed("get");
const argvs = Array.from({ length: KEYS }, (_, i) => Argv.of("GET", `user:${i}:profile`));
const reply = new ReplyWriter(testMemory);

function execute(): void {
  node.plane.executors.sampler.countdown = 2 ** 30;
  for (const argv of argvs) {
    reply.rewind(0);
    shard.execute({ command, argv }, reply);
  }
}

/**
 * Replicates the sampling code of SlotShard.execute and ShardNode, on a fake clock that simulates `perSecond` commands a second.
 */
function createSampling(perSecond: number): () => void {
  const sampler = new KeySampler(() => undefined);
  let nowMs = 0;
  return () => {
    for (let i = 0; i < KEYS; i++) {
      const argv = argvs[i] as Argv;
      if (i % TURN_COMMANDS === 0) {
        nowMs += (1000 * TURN_COMMANDS) / perSecond;
        sampler.noteTurn(nowMs);
      }
      if (--sampler.countdown <= 0) sampler.sample(shard, { command, argv });
      if (reply.length >= LARGE_COMMAND_BYTES) sampler.noteLarge(shard, { command, argv }, reply.length);
    }
  };
}

/** Returns the mean CPU time of each function on this thread, in nanoseconds per command. */
function measure(works: readonly (() => void)[]): number[] {
  const times = works.map((): number[] => []);
  for (let round = 0; round < ROUNDS; round++) {
    for (const [i, work] of works.entries()) {
      const start = process.threadCpuUsage();
      work();
      const { user, system } = process.threadCpuUsage(start);
      times[i]?.push((1000 * (user + system)) / KEYS);
    }
  }
  return times.map((all) => all.slice(WARM_ROUNDS).reduce((sum, ns) => sum + ns, 0) / (ROUNDS - WARM_ROUNDS));
}

const [getNs = 0, ...samplingNs] = measure([execute, ...RATES.map(createSampling)]);
process.stdout.write(`a cached GET on its slot: ${getNs.toFixed(0)} ns\n`);
for (const [i, ns] of samplingNs.entries()) {
  const rate = RATES[i] ?? 0;
  const shares = `${((100 * ns) / getNs).toFixed(1)} % of that GET, ${((100 * ns * rate) / 1e9).toFixed(3)} % of a core`;
  process.stdout.write(`sampling at ${rate} commands a second: ${ns.toFixed(1)} ns a command, ${shares}\n`);
}
await node.plane.stop();

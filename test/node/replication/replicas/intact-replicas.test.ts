import { expect, test } from "vitest";
import type { Topology } from "../../../../node/meta/topology/topology.ts";
import { IntactReplicas, type IntactReplicasDeps } from "../../../../node/replication/replicas/intact-replicas.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { ReplicaMachine } from "../../../support/replication/replica-machine.ts";
import { TABLE } from "../../../support/storage/test-log.ts";

interface Table {
  readonly minInSyncReplicas?: number;
  readonly leaders?: "Together";
  readonly consistency?: "Consistent";
}

/** A node whose two replicas of one table are followers, and that has no link to their leader. */
class Followers {
  readonly clock = new VirtualClock();
  readonly stream = { state: "disconnected", isFetch: false, isInSync: false, keepsUp: false };
  readonly machine: ReplicaMachine;
  readonly intact: IntactReplicas;
  /** The topology epoch that the leader has. By default, the leader knows every topology change. */
  leaderEpoch = Number.POSITIVE_INFINITY;
  #epoch = 1;
  #table: Table;
  #onChange = (): void => {};

  static async start(table: Table): Promise<Followers> {
    const machine = await ReplicaMachine.withReplicas(2);
    await machine.crash("kill");
    await machine.start({ hasSyncMark: true, fsync: "always" });
    return new Followers(machine, table);
  }

  constructor(machine: ReplicaMachine, table: Table) {
    this.machine = machine;
    this.#table = table;
    const source = {
      isConfirmed: true,
      current: () => ({ epoch: this.#epoch, tables: new Map([[TABLE, this.#table]]) }) as unknown as Topology,
      onChange: (changed: () => void) => {
        this.#onChange = changed;
        return () => {};
      },
    };
    const follower = { streamOf: () => this.stream, leaderOf: () => "leader", gate: { isTorn: () => false } };
    this.intact = new IntactReplicas({
      clock: this.clock,
      source,
      host: machine.host,
      follower: follower as unknown as IntactReplicasDeps["follower"],
      epochOf: () => this.leaderEpoch,
      syncMark: machine.plane.syncMark,
    });
    this.intact.start();
  }

  change(table: Table): void {
    this.#table = table;
    this.#epoch++;
    this.#onChange();
  }

  catchUp(): void {
    Object.assign(this.stream, { state: "streaming", isInSync: true });
    this.clock.advance(100);
    Object.assign(this.stream, { state: "disconnected", isInSync: false });
  }

  async isSuspectAfterRestart(): Promise<boolean | undefined> {
    await this.machine.crash("kill");
    await this.machine.start({ hasSyncMark: true, fsync: "always" });
    return this.machine.plane.syncMark?.isSuspect;
  }
}

const ONE: Table = { minInSyncReplicas: 1 };
const copy = ({ intact, machine }: Followers) => intact.noteCopy(machine.replica(0));
const tear = ({ intact, machine }: Followers) => intact.noteTear(machine.replica(0));

test.each<[string, Table, (followers: Followers) => void, number[], boolean]>([
  ["no event", ONE, () => {}, [1, 2], false],
  ["a snapshot of one slot", ONE, copy, [2], false],
  ["a snapshot of one slot of a Together table", { ...ONE, leaders: "Together" }, copy, [], true],
  ["a partly received transaction", { ...ONE, leaders: "Together" }, tear, [], true],
  ["minInSyncReplicas is raised", {}, (followers) => followers.change(ONE), [], true],
  ["minInSyncReplicas is lowered", { minInSyncReplicas: 2 }, (followers) => followers.change(ONE), [1, 2], false],
  [
    "the table becomes asynchronous",
    { ...ONE, consistency: "Consistent" },
    (followers) => followers.change(ONE),
    [],
    true,
  ],
])(
  "a follower that may lack acknowledged writes is not listed as intact until it catches up: %s",
  async (_, table, happen, intact, isRemembered) => {
    const [behind, caughtUp] = [await Followers.start(table), await Followers.start(table)];
    for (const followers of [behind, caughtUp]) happen(followers);
    behind.clock.advance(1000);
    caughtUp.catchUp();
    expect([behind.intact.list(), await behind.isSuspectAfterRestart()]).toEqual([intact, isRemembered]);
    expect([caughtUp.intact.list(), await caughtUp.isSuspectAfterRestart()]).toEqual([[1, 2], false]);
  },
);

test("after minInSyncReplicas is raised, a follower becomes intact only by catching up with a leader that knows of the change", async () => {
  const first = await Followers.start({});
  first.leaderEpoch = 1;
  first.change(ONE);
  first.catchUp();
  expect([first.intact.list(), await first.isSuspectAfterRestart()]).toEqual([[], true]);
  const second = new Followers(first.machine, ONE);
  second.leaderEpoch = 0;
  second.catchUp();
  expect(second.intact.list()).toEqual([]);
  second.leaderEpoch = 1;
  second.catchUp();
  expect(second.intact.list()).toEqual([1, 2]);
});

test("followers of a table without minInSyncReplicas are marked neither intact nor suspect", async () => {
  const followers = await Followers.start({ leaders: "Together" });
  copy(followers);
  expect([followers.intact.list(), await followers.isSuspectAfterRestart()]).toEqual([[], false]);
});

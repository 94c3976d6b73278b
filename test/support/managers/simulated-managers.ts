/**
 * Simulates managers and nodes in virtual time, with the real elections, sessions and executors over an in-memory store.
 * Calls to the store are delayed, or fail before or after they take effect. Managers pause, crash and restart.
 * One seed determines all of this. `History` checks the invariants of the topologies that the nodes receive.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { silentLogger } from "../../../node/base/log.ts";
import type { Prng } from "../../../node/base/prng.ts";
import type { HeartbeatRequest, RegisterReply, ReplicaPosition } from "../../../node/meta/api/manager-api.ts";
import type { ClusterId, NodeId } from "../../../node/meta/ids.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { decodeTopology } from "../../../node/meta/topology/codec.ts";
import { applyDelta } from "../../../node/meta/topology/delta.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import type { ApiReply } from "../../../operator/manager/api/api-reply.ts";
import { Election } from "../../../operator/manager/election.ts";
import { LeaderSession, type SessionDeps, type SessionOptions } from "../../../operator/manager/leader-session.ts";
import { MetadataKeys } from "../../../operator/manager/store/keys.ts";
import type { VirtualClock } from "../clocks/virtual-clock.ts";
import { registerRequest } from "./cluster-states.ts";
import type { History } from "./history.ts";
import { type MemoryMetadata, MemoryMetadataStore, type Weather } from "./memory-metadata-store.ts";
import { PausableClock } from "./pausable.ts";

const keys = new MetadataKeys("/sim");
const LEASE_TTL_MS = 3000;
const CALL_TIMEOUT_MS = 3000;

export interface World {
  readonly clock: VirtualClock;
  readonly data: MemoryMetadata;
  readonly random: Prng;
  /** The probability that a request to the store is lost, and likewise its reply. A test sets it to 0 to end the faults. */
  lossShare: number;
  /** If true, calls to the store never get long delays. */
  isCalm?: boolean;
}

/** Overrides for a `SimulatedManager`. The defaults suit a simulation whose nodes are all `SimulatedNode`s. */
interface ManagerSetup {
  readonly url?: string;
  readonly clock?: Clock;
  readonly options?: Partial<SessionOptions>;
  readonly deps?: Partial<SessionDeps>;
}

export function randomHexOf(random: Prng, sizeBytes: number): string {
  return Array.from({ length: sizeBytes }, () => random.nextBelow(256).toString(16).padStart(2, "0")).join("");
}

/** Returns the heartbeat's fields for a node that has stored `topology`, and has never given a lease vote. */
export function reportLeaseVotes(topology: Topology | undefined): Pick<HeartbeatRequest, "keptEpoch" | "promises"> {
  const retired = [...(topology?.nodes.values() ?? [])].filter(({ state }) => state === "retired");
  return { keptEpoch: topology?.epoch ?? 0, promises: retired.map(({ id }) => [id, 0]) };
}

export class SimulatedManager {
  readonly #world: World;
  readonly clock: PausableClock;
  readonly #election: Election;
  readonly #setup: ManagerSetup;
  session: LeaderSession | undefined;
  #isDead = false;
  #resumed: PromiseWithResolvers<void> | undefined;

  constructor(world: World, setup: ManagerSetup = {}) {
    this.#setup = setup;
    this.#world = world;
    this.clock = new PausableClock(setup.clock ?? world.clock);
    const store = new MemoryMetadataStore(world.data, this.#weather());
    const id = randomHexOf(world.random, 16);
    const url = setup.url ?? `http://m-${id.slice(0, 4)}:9230`;
    this.#election = new Election(
      { self: { id, url, maxFeatureLevel: MAX_FEATURE_LEVEL }, leaseTtlMs: LEASE_TTL_MS },
      {
        store,
        keys,
        clock: this.clock,
        logger: silentLogger,
        onElected: (token) => this.#lead({ store, id, url, token }),
        onDeposed: () => this.#endSession(),
        onMembers: () => this.session?.refreshManagers(),
      },
    );
    this.#election.start();
  }

  get isLeading(): boolean {
    return !this.#isDead && this.#election.isLeading && this.session?.state !== undefined;
  }

  get leaderUrl(): string | undefined {
    return this.#election.leader?.url;
  }

  get isPaused(): boolean {
    return this.#resumed !== undefined;
  }

  pause(): void {
    this.#resumed ??= Promise.withResolvers<void>();
    this.clock.pause();
  }

  resume(): void {
    this.clock.resume();
    this.#resumed?.resolve();
    this.#resumed = undefined;
  }

  /** Stops the manager gracefully, as SIGTERM does. The manager releases its lease. */
  async stop(): Promise<void> {
    await this.#election.stop();
    this.#endSession();
  }

  /** Stops the manager abruptly, as SIGKILL does. The manager's lease stays in the store until it expires. */
  kill(): void {
    this.#isDead = true;
    this.pause();
  }

  #lead(won: { store: MemoryMetadataStore; id: string; url: string; token: number }): void {
    this.#endSession();
    const session: LeaderSession = new LeaderSession(
      {
        token: won.token,
        selfId: won.id,
        selfUrl: won.url,
        secretIds: () => [],
        heartbeatMs: 200,
        aliveMs: 1000,
        ...this.#setup.options,
      },
      {
        store: won.store,
        keys,
        clock: this.clock,
        logger: silentLogger,
        randomHex: (sizeBytes) => randomHexOf(this.#world.random, sizeBytes),
        election: this.#election,
        isLeading: () => this.#election.isLeading && this.session === session,
        managerUrls: () => this.#election.managers.map((manager) => manager.url),
        probeLiveness: async () => "silent",
        managerLevels: () => [MAX_FEATURE_LEVEL],
        onFailed: (reason) => {
          if (this.session === session) this.#election.resign(reason);
        },
        ...this.#setup.deps,
      },
    );
    this.session = session;
    session.load(randomHexOf(this.#world.random, 16) as ClusterId).catch(() => {
      if (this.session === session) this.#election.resign("cannot load");
    });
  }

  #endSession(): void {
    this.session?.close();
    this.session = undefined;
  }

  #weather(): Weather {
    const { random, clock } = this.#world;
    const pass = async () => {
      const { promise, resolve } = Promise.withResolvers<void>();
      clock.after(
        random.nextBelow(10) === 0 && !this.#world.isCalm ? random.nextBelow(400) : random.nextBelow(5),
        resolve,
      );
      await promise;
      while (this.#resumed !== undefined) await this.#resumed.promise;
      if (random.nextFloat() < this.#world.lossShare) throw new OperatingError("StoreUnavailable", "lost");
    };
    return { before: pass, after: pass };
  }
}

export class SimulatedNode {
  readonly #world: World;
  readonly name: string;
  id: NodeId;
  #startId: string;
  topology: Topology | undefined;
  confirmedEpoch: number | undefined;
  #isBusy = false;

  constructor(world: World, name: string) {
    this.#world = world;
    this.name = name;
    this.id = randomHexOf(world.random, 16) as NodeId;
    this.#startId = randomHexOf(world.random, 16);
  }

  /** Restarts the node, keeping its data. */
  restart(): void {
    this.#startId = randomHexOf(this.#world.random, 16);
    this.confirmedEpoch = undefined;
  }

  /** Restarts the node with an empty disk, and so with a new node id. */
  wipe(): void {
    this.id = randomHexOf(this.#world.random, 16) as NodeId;
    this.topology = undefined;
    this.restart();
  }

  /** Registers or sends a heartbeat, and then fetches the topology. Does nothing unless `manager` believes that it leads. */
  async talk(manager: SimulatedManager, history: History): Promise<void> {
    const { session } = manager;
    if (this.#isBusy || session === undefined || !manager.isLeading || manager.isPaused) return;
    this.#isBusy = true;
    const start = this.#startId;
    try {
      if (this.confirmedEpoch === undefined) {
        // A manager that is killed never answers, so the call has a timeout, as in the real manager agent.
        const deadline = Promise.withResolvers<undefined>();
        this.#world.clock.after(CALL_TIMEOUT_MS, () => deadline.resolve(undefined));
        const reply = await Promise.race([session.register(this.#registration()), deadline.promise]);
        if (start !== this.#startId || reply === undefined) return;
        this.#registered(reply);
      } else {
        session.heartbeat({
          nodeId: this.id,
          startId: this.#startId,
          knownEpoch: this.topology?.epoch ?? 0,
          isReady: true,
          isFull: true,
          positions: this.#positions(),
          load: { opsPerSecond: 0, connectedClients: 0, memoryBytes: 0, diskBytes: 0, tables: [] },
          peers: [],
          ...reportLeaseVotes(this.topology),
        });
      }
      if (start !== this.#startId) return;
      this.#follow(session, history);
      this.#lead(history);
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error;
    } finally {
      this.#isBusy = false;
    }
  }

  #registration() {
    return registerRequest(0, {
      nodeId: this.id,
      startId: this.#startId,
      name: this.name,
      knownEpoch: this.topology?.epoch ?? 0,
      replicas: this.#positions(),
    });
  }

  #registered({ status, body }: ApiReply): void {
    if (status !== 200) return;
    const reply = body as RegisterReply;
    if (reply.state === "retired") this.wipe();
    else this.confirmedEpoch = reply.epoch;
  }

  #follow(session: LeaderSession, history: History): void {
    const from = this.topology?.epoch ?? 0;
    if (from > (session.feed.current?.epoch ?? 0)) return;
    const reply = session.feed.since(from);
    if (reply === undefined || reply.kind === "same") return;
    const decoded =
      reply.kind === "whole" ? decodeTopology(reply.topology) : applyDelta(this.topology as Topology, reply.delta);
    if (!decoded.ok) throw new Error(`a topology does not decode: ${decoded.path} ${decoded.message}`);
    this.topology = decoded.value;
    history.check(decoded.value);
  }

  /**
   * Records in `history` each slot that this node leads.
   * Like a real node, it leads nothing until its topology has reached the epoch at which this run registered.
   */
  #lead(history: History): void {
    if (this.confirmedEpoch === undefined || (this.topology?.epoch ?? -1) < this.confirmedEpoch) return;
    for (const [table, slots] of this.topology?.assignments ?? []) {
      for (const [slot, { term, leader, replicas }] of slots.entries()) {
        if (replicas[leader]?.node === this.id) history.claim(`${table}/${slot} ${term}`, this.#startId);
      }
    }
  }

  #positions(): ReplicaPosition[] {
    const positions: ReplicaPosition[] = [];
    for (const slots of this.topology?.assignments.values() ?? []) {
      for (const { replicas, term } of slots) {
        for (const { id, node } of replicas) if (node === this.id) positions.push([id, term, 1, 0]);
      }
    }
    return positions;
  }
}

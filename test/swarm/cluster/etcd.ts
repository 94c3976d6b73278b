/** An etcd cluster with the members `etcd-0` to `etcd-2`. A killed member stays down until `heal` restarts it. */

import { present } from "../../../node/base/assert.ts";
import { askEtcd } from "../../support/managers/etcd.ts";
import { EtcdMembersGround } from "../../support/managers/etcd-members.ts";
import { groupOf } from "./machine-state.ts";

export class SwarmEtcd {
  readonly #ground: EtcdMembersGround;
  readonly #members: ReadonlyMap<string, EtcdMembersGround["members"][number]>;
  readonly #down: Set<string>;

  private constructor(ground: EtcdMembersGround) {
    this.#ground = ground;
    this.#members = new Map(ground.members.map((member, index) => [`etcd-${index}`, member]));
    this.#down = new Set(this.names);
  }

  /** Prepares the members without starting them. Call `heal` to start them. */
  static async create(): Promise<SwarmEtcd> {
    const ground = await EtcdMembersGround.make(3);
    for (const { name } of ground.members) await ground.prepare(name);
    return new SwarmEtcd(ground);
  }

  get names(): string[] {
    return [...this.#members.keys()];
  }

  get endpoints(): string[] {
    return this.#ground.endpoints;
  }

  /** Each member's ports for clients and for peers. */
  listPorts(): [string, number[]][] {
    return [...this.#members].map(([name, { clientUrl, peerUrl }]) => [
      name,
      [clientUrl, peerUrl].map((url) => Number(new URL(url).port)),
    ]);
  }

  /** Kills the etcd members among `processes`, and ignores all other names. */
  async kill(processes: readonly string[]): Promise<void> {
    const own = processes.filter((name) => this.#members.has(name));
    for (const name of own) this.#down.add(name);
    await Promise.all(own.map((name) => this.#ground.kill(this.#memberOf(name))));
  }

  heal(): void {
    for (const name of this.#down) this.#ground.start(this.#memberOf(name), groupOf(name));
    this.#down.clear();
  }

  async listUnrest(): Promise<string[]> {
    const isHealthy = await Promise.all(this.names.map((name) => this.#ground.isHealthy(this.#memberOf(name))));
    return this.names.flatMap((name, at) => (isHealthy[at] ? [] : `${name} is not healthy`));
  }

  /** Returns the name of etcd's leader, or undefined during an election. @throws Error if a member is down. */
  async findLeader(): Promise<string | undefined> {
    const asked = this.endpoints.map((url) => askEtcd(`${url}/v3/maintenance/status`, { body: {} }));
    const states = (await Promise.all(asked)).map((text) => JSON.parse(text));
    return this.names[states.findIndex(({ header, leader }) => header.member_id === leader)];
  }

  remove(): Promise<void> {
    return this.#ground.stop();
  }

  #memberOf(name: string): string {
    return present(this.#members.get(name), name).name;
  }
}

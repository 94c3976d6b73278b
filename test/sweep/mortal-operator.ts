/**
 * An operator that dies at the first of some chosen writes. What it writes to the API server and what it sends managers is noted in order
 * by name (`apply …/configmaps/demo-manager`, `call putTable orders`) and occurrence; at the chosen one it is cut off from
 * both: right before it, or after it was carried out, or refused, and before its answer came. Reads, its Lease and events are no writes:
 * it lets its Lease go when it is stopped, so that the next one need not wait for it to run out.
 */

import { OperatingError } from "../../node/base/errors.ts";
import type { ManagerPort } from "../../operator/controllers/manager-port.ts";
import type { Transport } from "../../operator/kube/transport.ts";
import { isDryRun } from "../kube/control-plane/dry-run.ts";
import type { OperatorPlace, RunningOperator } from "../kube/ground/operator-ground.ts";
import type { Death } from "./deaths.ts";

/** Of one phase. Operators that follow each other in it share this. */
interface Course {
  /** The deaths that are still to come. */
  readonly awaited: Set<Death>;
  readonly counts: Map<string, number>;
  readonly writes: string[];
}

const READS: ReadonlySet<string> = new Set(["get", "list", "watch"]);
const MANAGER_READS: ReadonlySet<string> = new Set(["status", "cluster", "nodes", "node", "tables", "restartSafety"]);
/** Of a node: another in every run. */
const NODE_ID = /^[0-9a-f]{32}$/;
const NO_WRITES: ReadonlySet<string> = new Set(["leases", "events"]);

export class MortalOperator {
  readonly #place: OperatorPlace;
  #running: RunningOperator | undefined;
  #course: Course;
  #isDoomed = false;
  #isDead = false;

  private constructor(place: OperatorPlace, course: Course) {
    this.#place = place;
    this.#course = course;
  }

  static async start(place: OperatorPlace, course = courseTo([])): Promise<MortalOperator> {
    const mortal = new MortalOperator(place, course);
    mortal.#running = await place.operator({
      wrapTransport: (transport) => mortal.#wrapTransport(transport),
      wrapManager: (port) => mortal.#wrapManager(port),
    });
    return mortal;
  }

  get isDead(): boolean {
    return this.#isDead;
  }

  /** It sent the write of its death, or is about to: it is dead, or will be when the answer comes. */
  get isDoomed(): boolean {
    return this.#isDoomed;
  }

  /** The names of the writes since `expect`. */
  get writes(): readonly string[] {
    return this.#course.writes;
  }

  /** The deaths since `expect` that have not come. */
  get awaited(): readonly Death[] {
    return [...this.#course.awaited];
  }

  get polls(): number {
    return this.#running?.polls() ?? 0;
  }

  /** Counts writes from here on, and dies at the first of these that comes. */
  expect(deaths: readonly Death[]): void {
    this.#course = courseTo(deaths);
  }

  /** It counts on, and dies at the next of the deaths that are left. */
  startSuccessor(): Promise<MortalOperator> {
    return MortalOperator.start(this.#place, this.#course);
  }

  async stop(): Promise<void> {
    await this.#running?.stop();
  }

  /** Counts a write, and gives the death that comes with it. */
  #notes(write: string): Death | undefined {
    const { awaited, counts, writes } = this.#course;
    const occurrence = (counts.get(write) ?? 0) + 1;
    const death = this.awaited.find((one) => one.write === write && one.occurrence === occurrence);
    if (death) awaited.delete(death);
    if (death?.when === "before") return death;
    writes.push(write);
    counts.set(write, occurrence);
    return death;
  }

  async #write<T>(write: string, send: () => Promise<T>): Promise<T> {
    this.#refuseIfDead();
    const death = this.#notes(write);
    if (death) this.#isDoomed = true;
    if (death?.when === "before") this.#isDead = true;
    this.#refuseIfDead();
    const answer = send();
    // A refusal is an answer: a budget that changed meanwhile is deleted at the next try only.
    await answer.catch(() => {});
    if (death) this.#isDead = true;
    this.#refuseIfDead();
    return answer;
  }

  #refuseIfDead(): void {
    if (this.#isDead) throw new OperatingError("ApiUnreachable", "this operator is dead");
  }

  #wrapTransport(transport: Transport): Transport {
    const { namespace } = this.#place;
    return {
      send: async (request) => {
        if (request.resource === "leases") return transport.send(request);
        if (READS.has(request.verb) || NO_WRITES.has(request.resource) || isDryRun(request)) {
          this.#refuseIfDead();
          return transport.send(request);
        }
        const [path = ""] = request.path.split("?");
        const short = path.slice(path.indexOf(namespace) + namespace.length + 1);
        const isCollection = request.verb === "create" && !short.includes("/");
        const name = isCollection ? `/${nameIn(request.body)}` : "";
        return this.#write(`${request.verb} ${short}${name}`, () => transport.send(request));
      },
      open: (request) => transport.open(request),
      close: () => transport.close(),
    };
  }

  /** Every call to the manager counts as a write, unless it is a known read. */
  #wrapManager(port: ManagerPort): ManagerPort {
    return new Proxy(port, {
      get: (target, name: string) => {
        const method: unknown = Reflect.get(target, name);
        if (typeof method !== "function" || name === "close") return method;
        const call = (...sent: unknown[]): unknown => Reflect.apply(method, target, sent);
        return async (...sent: unknown[]) => {
          if (MANAGER_READS.has(name)) {
            this.#refuseIfDead();
            return call(...sent);
          }
          const what = typeof sent[0] === "string" ? ` ${sent[0].replace(NODE_ID, "a node")}` : "";
          return this.#write(`call ${name}${what}`, async () => call(...sent));
        };
      },
    });
  }
}

function courseTo(deaths: readonly Death[]): Course {
  return { awaited: new Set(deaths), counts: new Map(), writes: [] };
}

function nameIn(body: string | undefined): string {
  return (JSON.parse(body ?? "{}") as { readonly metadata?: { readonly name?: string } }).metadata?.name ?? "";
}
